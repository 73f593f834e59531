import { connect } from 'rumeur/client';
import { openLocal } from 'rumeur/local';

/** @typedef {{ title: string, done: boolean }} Todo */
/** @typedef {import('rumeur/local').RejectedWrite<Todo>} RejectedWrite */

/** @type {(selector: string, parent?: ParentNode) => HTMLInputElement} */
const find = (selector, parent = document) => /** @type {any} */ (parent.querySelector(selector));

/** @param {Error} error */
function showError(error) {
  find('[role=alert]').textContent = error.message;
}
addEventListener('error', (event) => showError(event.error));
addEventListener('unhandledrejection', (event) => showError(event.reason));

navigator.serviceWorker.register('service-worker.js').catch(showError);

/** @type {import('rumeur/local').LocalBucket<Todo>} */
const todos = await openLocal({
  name: 'everyone',
  bucket: 'todos',
  prefix: 'todo:',
  connect: () => connect(location.origin, { timeoutMs: 3000 }),
});

todos.subscribe(render);
render();
find('fieldset').disabled = false;

find('form').onsubmit = async (event) => {
  event.preventDefault();
  const input = find('form input');
  const title = input.value.trim();
  input.value = '';
  // The entries are in key order, so the time in the key sorts the list.
  await todos.set(`todo:${Date.now()}:${crypto.randomUUID()}`, { title, done: false });
};

/** Changes some fields, and takes the others from the newest copy. @param {string} key @param {Partial<Todo>} fields */
async function update(key, fields) {
  const todo = todos.get(key);
  if (todo) await todos.set(key, { ...todo, ...fields });
}

/** `defaultValue` is the title that the user saw before typing. @param {HTMLInputElement} input */
function isEdited(input) {
  return input.value !== input.defaultValue;
}

/** @param {string} key @param {HTMLInputElement} input @param {boolean} done */
async function saveTitle(key, input, done) {
  if (!isEdited(input)) return;
  const title = input.value.trim();
  // Another device may have changed the title while the user typed.
  const base = { title: input.defaultValue, done };
  input.value = base.title;
  if (title) await todos.set(key, { title, done }, { base });
  render();
}

/** @param {RejectedWrite} write */
async function keep(write) {
  const [change] = write.changes;
  const current = todos.get(change.key);
  // The rejected value is old. If the titles conflict, its `done` must not replace a newer one.
  const isRename = 'value' in change && current && current.title !== change.value.title;
  if (isRename) await update(change.key, { title: change.value.title });
  else await todos.batch(write.changes);
  await todos.dismiss(write.id);
}

function render() {
  const { entries, status, error, pending, rejected } = todos.getSnapshot();
  let state = status === 'live' ? 'Online' : 'Connecting…';
  if (error) state = error.code === 'PEER_UNREACHABLE' ? 'Offline' : 'Not syncing';
  const waiting = pending === 1 ? '1 edit waits' : `${pending} edits wait`;
  find('output').textContent = pending > 0 ? `${state} · ${waiting}` : state;
  find('output').classList.toggle('online', state === 'Online');
  find('#reason').textContent = error?.message ?? '';
  renderList('#todos', '#todo-row', new Map(entries.map((entry) => [entry.key, entry])), renderTodo);
  const writes = new Map(rejected.map((write) => [write.id, write]));
  renderList('#rejected', '#rejected-row', writes, renderRejected);
}

/**
 * Updates the rows in place, so that they keep the focus and the text that the user is typing.
 * @template Item
 * @param {string} list @param {string} template @param {Map<string, Item>} items
 * @param {(row: Element, item: Item) => void} renderRow
 */
function renderList(list, template, items, renderRow) {
  for (const row of [...find(list).children]) {
    const input = find('[type=text]', row);
    const isTyping = input && isEdited(input);
    if (!items.has(row.id) && !isTyping) row.remove();
  }
  /** @type {Element | undefined} */
  let previous;
  for (const [id, item] of items) {
    const row = document.getElementById(id) ?? createRow(template, id);
    if (!row.isConnected && previous) previous.after(row);
    if (!row.isConnected) find(list).prepend(row);
    renderRow(row, item);
    previous = row;
  }
}

/** @param {string} template @param {string} id */
function createRow(template, id) {
  const { content } = /** @type {HTMLTemplateElement} */ (document.querySelector(template));
  return Object.assign(document.importNode(content.children[0], true), { id });
}

/** @param {Element} row @param {import('rumeur/local').LocalEntry<Todo>} entry */
function renderTodo(row, { key, value, isPending }) {
  const checkbox = find('[type=checkbox]', row);
  checkbox.ariaLabel = value.title;
  checkbox.checked = value.done;
  checkbox.onchange = () => update(key, { done: checkbox.checked });

  const input = find('[type=text]', row);
  if (!isEdited(input) && input.value !== value.title) {
    input.defaultValue = value.title;
    input.value = value.title;
  }
  input.onblur = () => saveTitle(key, input, value.done);
  input.oninput = render;
  input.onkeydown = (event) => {
    if (event.isComposing || !['Enter', 'Escape'].includes(event.key)) return;
    if (event.key === 'Escape') input.value = input.defaultValue;
    input.blur();
    render();
  };

  find('small', row).hidden = !isPending;
  find('button', row).ariaLabel = `Delete ${value.title}`;
  find('button', row).onclick = () => todos.delete(key);
}

/** @param {Element} row @param {RejectedWrite} write */
function renderRejected(row, write) {
  const [change] = write.changes;
  const cause = write.code === 'CONFLICT' ? 'a conflict' : write.code;
  find('strong', row).textContent = `Not saved: ${cause}`;
  find('.mine', row).textContent = describe('value' in change ? change.value : undefined);
  find('.theirs', row).textContent = describe(todos.get(change.key));
  find('.primary', row).onclick = () => keep(write);
  find('.drop', row).onclick = () => todos.dismiss(write.id);
}

/** @param {Todo | undefined} todo */
function describe(todo) {
  if (!todo) return '(deleted)';
  return todo.done ? `${todo.title} (done)` : todo.title;
}
