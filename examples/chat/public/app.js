import { io } from '/socket.io/socket.io.esm.min.js';
import * as unsent from './unsent.js';

const $ = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const input = /** @type {HTMLInputElement} */ ($('text'));
// With `retries`, Socket.IO sends one request at a time, and repeats it until the server replies.
const socket = io({ transports: ['websocket'], autoConnect: false, retries: Infinity, ackTimeout: 10_000 });
/** The element of each message, by its sender and nonce. @type {Map<string, HTMLElement>} */
const shown = new Map();
let server = '';
let user = '';
/** The id at which the loaded history starts. @type {string | undefined} */
let oldestId;
let lastTime = 0;
let typingTimer = 0;

/**
 * Creates an element. Strings become text nodes, so user input is never parsed as HTML.
 * @param {string} tag @param {object} properties @param {(Node | string)[]} children
 */
function create(tag, properties, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
}

/**
 * Sends a request, and shows its error.
 * @param {string} method @param {string} path @param {object} [body]
 */
async function send(method, path, body) {
  const headers = { 'Content-Type': 'application/json' };
  const response = await fetch(path, { method, headers, body: JSON.stringify(body) }).catch(() => undefined);
  if (!response) $('error').textContent = `${server} is unreachable.`;
  else $('error').textContent = response.ok ? '' : (await response.json()).error;
  return response?.ok;
}

/** Shows the chat or the login form, depending on the session. */
async function showPage() {
  const session = await (await fetch('/session')).json();
  // The socket may still have the requests of the previous login.
  if (user && session.user) return location.reload();
  server = session.server;
  $('status').textContent = `Served by ${server}`;
  $('login').hidden = Boolean(session.user);
  $('chat').hidden = !session.user;
  $('logout').hidden = !session.user;
  $('logout').textContent = `Log out ${session.user ?? ''}`;
  $('messages').replaceChildren();
  input.value = '';
  (session.user ? input : $('login').querySelector('input'))?.focus();
  if (!session.user) return;
  user = session.user;
  for (const [name, text] of unsent.list(user)) {
    if (name === 'draft') input.value = text;
    else deliver(name, text);
  }
  socket.connect();
}

function showConnection() {
  const advice = `${server} is unreachable. Open another process: your text follows you.`;
  $('status').textContent = socket.connected ? `Served by ${server}` : advice;
  $('error').textContent = '';
  $('send').toggleAttribute('disabled', socket.disconnected);
  document.body.classList.toggle('down', socket.disconnected);
}

/** @param {import('../messages.mjs').Message} message */
function showMessage({ id, nonce = id, user, server, text }) {
  // Of the copies of a repeated message, the one with the lowest id counts.
  const copy = shown.get(`${user}/${nonce}`);
  if (copy && copy.id <= id) return;
  copy?.remove();
  const details = create('small', {}, server ? `via ${server}` : 'not sent yet');
  const message = create('p', { id }, create('b', {}, user), ' ', details, create('span', {}, text));
  shown.set(`${user}/${nonce}`, message);
  $('messages').insertBefore(message, [...$('messages').children].find((other) => other.id > id) ?? null);
}

/** Shows a message as not sent, and keeps it until a process has stored it. @param {string} nonce @param {string} text */
async function deliver(nonce, text) {
  unsent.keep(nonce, { user, text });
  // As an id, the nonce sorts after all stored messages.
  showMessage({ id: nonce, user, server: '', text });
  await socket.emitWithAck('message', { nonce, text });
  unsent.forget(nonce);
}

/** Shows the messages before an id, or the latest. Returns where the page before them ends. @param {string} [before] */
async function loadPage(before) {
  const { messages, hasMore } = await socket.emitWithAck('history', before);
  messages.forEach(showMessage);
  const start = messages.at(-1)?.id ?? '';
  if (oldestId === undefined || start <= oldestId) {
    oldestId = start;
    $('earlier').hidden = !hasMore;
  }
  return hasMore ? start : undefined;
}

/** Loads all pages back to the oldest that was shown, so that an outage leaves no gap. */
async function catchUp() {
  let before = await loadPage();
  while (before && before !== oldestId) before = await loadPage(before);
}

socket.on('connect', catchUp).on('connect', showConnection).on('connect_error', showConnection);
// The server disconnects a socket only when its session has ended.
socket.on('disconnect', (reason) => (reason === 'io server disconnect' ? showPage() : showConnection()));

socket.on('message', showMessage);

socket.on('typing', (typist) => {
  $('typing').textContent = `${typist} is typing…`;
  clearTimeout(typingTimer);
  typingTimer = window.setTimeout(() => $('typing').replaceChildren(), 2000);
});

socket.on('online', (/** @type {{ server: string, user?: string, url?: string }[]} */ online) => {
  $('users').replaceChildren();
  $('servers').replaceChildren();
  for (const { server: name, user, url } of online.sort((a, b) => a.server.localeCompare(b.server))) {
    const link = { href: url, ariaCurrent: name === server ? 'page' : null };
    if (user) $('users').append(create('li', {}, user, ' ', create('small', {}, `on ${name}`)));
    else $('servers').append(create('li', {}, create('a', link, name)));
  }
});

$('login').addEventListener('submit', async (event) => {
  event.preventDefault();
  const form = /** @type {HTMLFormElement} */ (event.target);
  if (!(await send('POST', '/session', Object.fromEntries(new FormData(form))))) return;
  form.reset();
  await showPage();
});

$('compose').addEventListener('submit', (event) => {
  event.preventDefault();
  if (unsent.isFull()) {
    $('error').textContent = 'Too many messages are not sent yet. Wait, or open another process.';
    return;
  }
  lastTime = Math.max(Date.now(), lastTime + 1);
  deliver(`unsent-${lastTime}-${crypto.randomUUID()}`, input.value);
  input.value = '';
  unsent.forget('draft');
  $('error').textContent = '';
  $('history').scrollTop = 0;
});

input.addEventListener('input', () => {
  unsent.keep('draft', { user, text: input.value });
  socket.volatile.emit('typing');
});
$('earlier').addEventListener('click', () => loadPage(oldestId));
$('logout').addEventListener('click', async () => {
  if (!(await send('DELETE', '/session'))) return;
  for (const name of unsent.list(user).keys()) unsent.forget(name);
  await showPage();
});
await showPage();
