import { connect } from 'rumeur/client';
import { openLocal } from 'rumeur/local';
import { find, ignoreSecondClick, isEdited, renderList } from './dom.js';

/** @typedef {{ title: string, done: boolean }} Todo */
/** @typedef {import('rumeur/local').RejectedWrite<Todo>} RejectedWrite */

/** The code and the message of an error are for developers. @type {Record<string, string>} */
const REASONS = {
  CONFLICT: 'Another device has changed this task.',
  LOST: 'The server has lost this task.',
  EVICTED: 'The browser has deleted this edit.',
  TOO_LARGE: 'This task is too long.',
  DISK_FULL: 'The storage is full.',
  PEER_UNREACHABLE: 'Your edits wait on this device.',
};

/** @param {{ code?: string } | undefined} error */
const explain = (error) => REASONS[error?.code ?? ''] ?? 'Something went wrong.';

addEventListener('error', (event) => showNotice(explain(event.error)));
addEventListener('unhandledrejection', (event) => showNotice(`Not saved. ${explain(event.reason)}`));
addEventListener('mousedown', ignoreSecondClick, { capture: true });
addEventListener('click', ignoreSecondClick, { capture: true });

navigator.serviceWorker.register('service-worker.js').catch(console.error);

/** @type {import('rumeur/local').LocalBucket<Todo>} */
const todos = await openLocal({
  name: 'everyone',
  bucket: 'todos',
  prefix: 'todo:',
  connect: () => connect(location.origin, { timeoutMs: 3000 }),
});

// A page cannot finish a write while it closes. So each keystroke stores a draft, which the next load takes up.
const newTask = find('form input');
newTask.value = localStorage.getItem('new task') ?? '';
newTask.oninput = () => localStorage.setItem('new task', newTask.value);
for (const [key, draft] of Object.entries(localStorage)) {
  if (key.startsWith('todo:')) saveTitle(key, JSON.parse(draft));
}

todos.subscribe(render);
render();
find('fieldset').disabled = false;

find('form').onsubmit = async (event) => {
  event.preventDefault();
  // The entries are in key order, so the time in the key sorts the list.
  const key = `todo:${Date.now()}:${crypto.randomUUID()}`;
  const title = newTask.value.trim();
  newTask.value = '';
  try {
    await todos.set(key, { title, done: false });
  } catch (error) {
    newTask.value = `${title} ${newTask.value}`.trim();
    throw error;
  } finally {
    localStorage.setItem('new task', newTask.value);
  }
};

/**
 * `base` is the task that the user saw before typing. If another device has renamed it since, the write is rejected.
 * @param {string} key @param {{ text: string, base: Todo }} draft
 */
async function saveTitle(key, { text, base }) {
  const title = text.replaceAll('\n', ' ').trim();
  if (title && title !== base.title) await todos.set(key, { ...base, title }, { base });
  localStorage.removeItem(key);
}

/** @param {string} key @param {Todo | undefined} todo */
function store(key, todo) {
  const options = { base: todos.get(key) };
  return todo ? todos.set(key, todo, options) : todos.delete(key, options);
}

/** @param {string} text @param {() => unknown} [undo] */
function showNotice(text, undo) {
  find('#notice span').textContent = text;
  find('#undo').hidden = !undo;
  find('#undo').onclick = () => undo?.();
}

/** @param {string} verb @param {string} key @param {Todo | undefined} discarded */
function offerUndo(verb, key, discarded) {
  showNotice(`${verb}: ${describe(discarded)}`, async () => {
    await store(key, discarded);
    showNotice('');
    (find(`#todos [data-key="${CSS.escape(key)}"] input`) ?? newTask).focus();
  });
  // The button that had the focus has left with its row. The user may already be typing elsewhere.
  if (document.activeElement === document.body) find('#undo').focus();
}

function render() {
  const { entries, status, error, pending, rejected } = todos.getSnapshot();
  const cards = Map.groupBy(rejected, (write) => write.changes[0].key);
  const state = [status === 'live' ? 'Online' : 'Connecting…'];
  if (error) state[0] = error.code === 'PEER_UNREACHABLE' ? 'Offline' : 'Not syncing';
  if (pending > 0) state.push(pending === 1 ? '1 edit waits' : `${pending} edits wait`);
  if (cards.size > 0) state.push(`${cards.size} not saved`);
  find('output').textContent = state.join(' · ');
  find('output').classList.toggle('online', state.join() === 'Online');
  find('#reason').textContent = error ? explain(error) : '';
  if (error) console.warn(error);
  renderList('todos', new Map(entries.map((entry) => [entry.key, entry])), renderTodo);
  renderList('rejected', cards, renderRejected);
}

/** @param {Element} row @param {import('rumeur/local').LocalEntry<Todo>} entry */
function renderTodo(row, { key, value, isPending }) {
  const checkbox = find('input', row);
  checkbox.ariaLabel = value.title;
  checkbox.checked = value.done;
  checkbox.onchange = () => todos.patch(key, { done: checkbox.checked });

  const field = find('textarea', row);
  if (!isEdited(field) && field.value !== value.title) {
    field.defaultValue = value.title;
    field.value = value.title;
  }
  const readDraft = () => ({ text: field.value, base: { ...value, title: field.defaultValue } });
  field.oninput = () => localStorage.setItem(key, JSON.stringify(readDraft()));
  field.onblur = async () => {
    const draft = readDraft();
    await saveTitle(key, draft);
    field.defaultValue = draft.text;
    render();
  };
  field.onkeydown = (event) => {
    if (event.isComposing || !['Enter', 'Escape'].includes(event.key)) return;
    event.preventDefault();
    if (event.key === 'Escape') field.value = field.defaultValue;
    field.blur();
  };

  find('small', row).hidden = !isPending;
  find('button', row).ariaLabel = `Delete ${value.title}`;
  find('button', row).onclick = async () => {
    await todos.delete(key);
    offerUndo('Deleted', key, value);
  };
}

/** @param {Element} card @param {RejectedWrite[]} writes the rejected writes of one task, oldest first */
function renderRejected(card, writes) {
  const { key } = writes[0].changes[0];
  const versions = writes.map(({ changes: [change] }) => ('value' in change ? change.value : undefined));
  const theirs = todos.get(key);
  let mine = versions.at(-1);
  // If the titles conflict, the old `done` of the rejected write must not replace a newer one.
  if (mine && theirs && mine.title !== theirs.title) mine = { ...theirs, title: mine.title };
  const earlier = new Set(
    versions.map((todo) => todo?.title).filter((title) => title && title !== mine?.title),
  );

  find('strong', card).textContent = `Not saved. ${explain(writes.at(-1))}`;
  find('.mine', card).textContent = describe(mine);
  find('.earlier', card).textContent =
    earlier.size > 0 ? `Your earlier titles: ${[...earlier].join(', ')}` : '';
  find('.theirs', card).textContent = describe(theirs);

  const dismiss = () => Promise.all(writes.map(({ id }) => todos.dismiss(id)));
  find('.keep', card).onclick = async () => {
    await store(key, mine);
    await dismiss();
    offerUndo('Replaced theirs', key, theirs);
  };
  find('.drop', card).onclick = async () => {
    await dismiss();
    offerUndo('Dropped yours', key, mine);
  };
}

/** @param {Todo | undefined} todo */
function describe(todo) {
  if (!todo) return '(deleted)';
  return todo.done ? `${todo.title} (done)` : todo.title;
}
