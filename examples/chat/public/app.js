import { io } from '/socket.io/socket.io.esm.min.js';

const $ = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const input = /** @type {HTMLInputElement} */ ($('text'));
const socket = io({ transports: ['websocket'], autoConnect: false });
let server = '';
let draftTimer = 0;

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
  if (!response) $('error').textContent = `${server} is unreachable. Open another process.`;
  else $('error').textContent = response.ok ? '' : (await response.json()).error;
  return response?.ok;
}

/** Shows the chat or the login form, depending on the session. */
async function showPage() {
  const session = await (await fetch('/session')).json();
  server = session.server;
  clearTimeout(draftTimer);
  $('status').textContent = `Served by ${server}`;
  $('login').hidden = Boolean(session.user);
  $('chat').hidden = !session.user;
  $('logout').hidden = !session.user;
  $('logout').textContent = `Log out ${session.user ?? ''}`;
  $('messages').replaceChildren();
  input.value = session.draft ?? '';
  (session.user ? input : $('login').querySelector('input'))?.focus();
  if (session.user) socket.connect();
}

function showConnection() {
  $('status').textContent = socket.connected ? `Served by ${server}` : `${server} is unreachable`;
  $('status').classList.toggle('down', socket.disconnected);
  $('send').toggleAttribute('disabled', socket.disconnected);
}

function saveDraft() {
  clearTimeout(draftTimer);
  draftTimer = window.setTimeout(() => send('PUT', '/session/draft', { draft: input.value }), 300);
}

socket.on('connect', showConnection).on('connect_error', showConnection);
// The server disconnects a socket only when its session has ended.
socket.on('disconnect', (reason) => (reason === 'io server disconnect' ? showPage() : showConnection()));

socket.on('message', ({ id, user, server, text }) => {
  if (document.getElementById(id)) return;
  const details = create('small', {}, `via ${server}`);
  const message = create('p', { id }, create('b', {}, user), ' ', details, create('span', {}, text));
  $('messages').insertBefore(message, [...$('messages').children].find((other) => other.id > id) ?? null);
  $('messages').scrollTop = $('messages').scrollHeight;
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
  socket.emit('message', input.value);
  input.value = '';
  saveDraft();
});

input.addEventListener('input', saveDraft);
$('logout').addEventListener('click', async () => {
  clearTimeout(draftTimer);
  if (await send('DELETE', '/session')) await showPage();
});
await showPage();
