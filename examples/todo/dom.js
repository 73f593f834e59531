// The part of the page that a framework would replace.

/** @type {(selector: string, parent?: ParentNode) => HTMLInputElement} */
export const find = (selector, parent = document) => /** @type {any} */ (parent.querySelector(selector));

/** `defaultValue` is the text that the user saw before typing. @param {{ value: string, defaultValue: string }} field */
export const isEdited = (field) => field.value !== field.defaultValue;

/**
 * Shows one row for each item. It updates the rows in place, so that they keep the focus and the typed text.
 * @template Item
 * @param {string} name the id of the list, whose template is `<name>-row`
 * @param {Map<string, Item>} items
 * @param {(row: Element, item: Item) => void} renderRow
 */
export function renderList(name, items, renderRow) {
  const list = find(`#${name}`);
  const rows = new Map([...list.querySelectorAll('li')].map((row) => [row.dataset['key'] ?? '', row]));
  for (const [key, row] of rows) {
    const isTyping = [...row.querySelectorAll('textarea')].some(isEdited);
    if (!items.has(key) && !isTyping) row.remove();
  }
  /** @type {Element | undefined} */
  let previous;
  for (const [key, item] of items) {
    const row = rows.get(key) ?? createRow(name, key);
    if (!row.isConnected && previous) previous.after(row);
    if (!row.isConnected) list.prepend(row);
    renderRow(row, item);
    previous = row;
  }
}

/** @param {string} name @param {string} key */
function createRow(name, key) {
  const { content } = /** @type {HTMLTemplateElement} */ (document.getElementById(`${name}-row`));
  const row = document.importNode(find('li', content), true);
  row.dataset['key'] = key;
  return row;
}

/** The first click can remove a row, so that the second one would hit the next. @param {MouseEvent} event */
export function ignoreSecondClick(event) {
  const selectsWord = /** @type {Element} */ (event.target).matches('textarea, [type=text]');
  if (event.detail < 2 || selectsWord) return;
  event.preventDefault();
  event.stopPropagation();
}
