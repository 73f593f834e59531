// Loads the page without a network. It asks the network first, so that a new version arrives with the next reload.
const CACHE = 'todo';
const FILES = ['/', '/app.js'];
/** A weak network can leave a request unanswered for minutes. */
const TIMEOUT_MS = 3000;

/** @param {string} path */
async function download(path) {
  const response = await fetch(path, { cache: 'no-cache', signal: AbortSignal.timeout(TIMEOUT_MS) });
  if (!response.ok) throw new Error(`${path} has the status ${response.status}`);
  const cache = await caches.open(CACHE);
  await cache.put(path, response.clone());
  return response;
}

self.addEventListener('install', (/** @type {any} */ event) => {
  event.waitUntil(caches.open(CACHE).then((cache) => cache.addAll(FILES)));
});

self.addEventListener('fetch', (/** @type {any} */ event) => {
  const { pathname } = new URL(event.request.url);
  if (FILES.includes(pathname)) event.respondWith(download(pathname).catch(() => caches.match(pathname)));
});
