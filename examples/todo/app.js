import { connect, RumeurError } from 'rumeur/client';

/** @typedef {{ title: string, done: boolean }} Todo */

const RETRY_MS = 1000;
const STATUS_TEXTS = {
  loading: 'Loading…',
  live: 'Live',
  stale: 'Offline, reconnecting…',
  failed: 'Stopped. Reload the page.',
  closed: 'Closed',
};

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {ParentNode} parent
 */
function find(tag, parent = document) {
  const element = parent.querySelector(tag);
  if (!element) throw new Error(`the page has no <${tag}>`);
  return element;
}

/** A client reconnects by itself, but only after its first connection. */
async function connectWithRetry() {
  for (;;) {
    try {
      return await connect(`127.0.0.1:${process.env['TODO_PEER']}`, { waitForReady: false });
    } catch (error) {
      if (!(error instanceof RumeurError)) throw error;
      find('output').textContent = 'Cannot connect, retrying…';
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }
}

const db = await connectWithRetry();
/** @type {import('rumeur/client').LiveView<Todo>} */
const view = db.view({ prefix: 'todo:' });
view.subscribe(render);
render();

find('form').addEventListener('submit', (event) => {
  event.preventDefault();
  // A view is in key order, so the time in the key sorts the list.
  const key = `todo:${Date.now()}:${crypto.randomUUID()}`;
  save(db.set(key, { title: find('input').value.trim(), done: false }));
  find('form').reset();
});

/** The view shows a write that succeeds. @param {Promise<unknown>} write */
function save(write) {
  find('p').textContent = '';
  write.catch((error) => {
    find('p').textContent = `Your change may not have been saved: ${error.message}`;
    render();
  });
}

function render() {
  const { entries, status } = view.getSnapshot();
  const focusedId = document.activeElement?.id;
  find('output').textContent = STATUS_TEXTS[status];
  find('output').className = status;
  find('fieldset').disabled = status !== 'live';
  find('ul').replaceChildren(...entries.map(renderTodo));
  if (focusedId) document.getElementById(focusedId)?.focus();
}

/** @param {{ key: string, value: Todo }} entry */
function renderTodo({ key, value }) {
  const row = document.importNode(find('template').content, true);
  find('span', row).textContent = value.title;

  const checkbox = find('input', row);
  checkbox.id = `done-${key}`;
  checkbox.checked = value.done;
  checkbox.onchange = () => save(db.set(key, { ...value, done: checkbox.checked }));

  const button = find('button', row);
  button.id = `delete-${key}`;
  button.ariaLabel = `Delete ${value.title}`;
  button.onclick = () => save(db.delete(key));
  return row;
}
