/** The labels of peers, and the selectors with which a bucket chooses its holders. */

/** Labels such as `{ shop: 'lyon' }`. */
export type Labels = Readonly<Record<string, string>>;

const WORD = '[A-Za-z0-9][A-Za-z0-9_./-]{0,62}';
/** The name or the value of a label. */
export const LABEL_WORD = new RegExp(`^${WORD}$`);
/** Up to four labels, all of which a peer must have: `shop=lyon` or `zone=eu,role=hq`. */
export const SELECTOR = new RegExp(`^${WORD}=${WORD}(,${WORD}=${WORD}){0,3}$`);
export const SELECTOR_FORMAT = 'a selector such as "shop=lyon" or "zone=eu,role=hq"';
export const MAX_SELECTORS = 64;

/** Whether the labels match at least one of the selectors. An empty list selects every peer. */
export const matchesSelectors = (on: readonly string[], labels: Labels): boolean =>
  on.length === 0 || on.some((selector) => matchesSelector(selector, labels));

const matchesSelector = (selector: string, labels: Labels): boolean =>
  selector.split(',').every((label) => hasLabel(labels, label));

function hasLabel(labels: Labels, label: string): boolean {
  const [name = '', value = ''] = label.split('=');
  return labels[name] === value;
}

/** Returns the labels as a sorted list of `name=value`. */
export const formatLabels = (labels: Labels = {}): string[] =>
  Object.entries(labels)
    .map(([name, value]) => `${name}=${value}`)
    .sort();

/** The inverse of `formatLabels`. It skips invalid labels. */
export function parseLabels(list: readonly string[] = []): Labels {
  const pairs = list.map((label) => label.split('='));
  return Object.fromEntries(pairs.filter(isLabelPair));
}

const isLabelPair = (words: string[]): words is [name: string, value: string] =>
  words.length === 2 && words.every((word) => LABEL_WORD.test(word));
