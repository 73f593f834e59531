/**
 * The writes of the random check, and the rules that they must obey. Each write leaves a trace that names it.
 * This file does no I/O, and runs both in the page and in the test.
 */
import type { Json } from '../../../../src/client/connect.ts';

type Values = Readonly<Record<string, Json>>;

export const WRITE_KINDS = ['mark', 'append', 'create', 'edit', 'delete', 'transfer'] as const;

export interface WritePlan {
  readonly kind: (typeof WRITE_KINDS)[number];
  /** It is unique in a run. */
  readonly name: string;
  /** Selects the item of an edit or a delete. It is in [0, 1). */
  readonly choice: number;
}

export interface FinishedWrite extends WritePlan {
  /** `unknown` means that the tab ended before it acknowledged the write. */
  readonly outcome: 'applied' | 'rejected' | 'unknown';
  readonly key: string | undefined;
}

export const INITIAL_VALUES: Values = { marks: {}, list: [], left: { count: 0 }, right: { count: 0 } };

const getMarks = (values: Values) => values['marks'] as Record<string, number>;
const getList = (values: Values) => values['list'] as string[];
const getCount = (values: Values, key: string): number => (values[key] as { count: number }).count;

/** Returns how often the mark of that name was applied. */
export const countMark = (values: Values, name: string): number => getMarks(values)[`count-${name}`] ?? 0;

/** Returns the batch for a plan, in which `null` is a delete. Marks and transfers merge, and the others conflict. */
export function planWrite({ kind, name, choice }: WritePlan, values: Values): Values | undefined {
  const items = Object.keys(values).filter((key) => key.startsWith('item-'));
  const item = items[Math.floor(choice * items.length)];
  switch (kind) {
    case 'mark':
      return { marks: { ...getMarks(values), [`count-${name}`]: 1 } };
    case 'append':
      return { list: [...getList(values), name] };
    case 'create':
      return { [`item-${name}`]: { title: name } };
    case 'edit':
      return item === undefined ? undefined : { [item]: { title: name } };
    case 'delete':
      return item === undefined ? undefined : { [item]: null };
    case 'transfer':
      return {
        left: { count: getCount(values, 'left') - 1 },
        right: { count: getCount(values, 'right') + 1 },
      };
  }
}

const isBalanced = (values: Values): boolean => getCount(values, 'left') + getCount(values, 'right') === 0;

/** Returns the violation in two consecutive snapshots of a tab, if they have one. */
export function checkScreen(previous: Values, current: Values): string | undefined {
  if (!isBalanced(current)) return 'the screen shows half a batch';
  const marks = getMarks(current);
  if (Object.values(marks).some((count) => count !== 1)) return 'the screen shows a write twice';
  // A mark never conflicts, so it never has a reason to disappear.
  if (Object.keys(getMarks(previous)).some((mark) => !(mark in marks))) return 'the screen flickers';
  return undefined;
}

/** Returns the violations in the final values of the peers. Each one starts with its kind and a colon. */
export function checkHistory(writes: readonly FinishedWrite[], values: Values): string[] {
  const violations = writes.flatMap((write) => {
    const kind = checkWrite(write, values);
    return kind === undefined ? [] : [`${kind}: ${write.kind} ${write.name}`];
  });
  return [...violations, ...checkItems(writes, values), ...checkTransfers(writes, values)];
}

function checkWrite({ kind, name, outcome, key = '' }: FinishedWrite, values: Values): string | undefined {
  if (kind === 'delete') return outcome === 'applied' && key in values ? 'resurrected' : undefined;
  if (kind !== 'mark' && kind !== 'append') return undefined;
  const appendCount = getList(values).filter((other) => other === name).length;
  const count = countMark(values, name) + appendCount;
  if (count > 1) return 'doubled';
  if (outcome === 'applied' && count === 0) return 'lost';
  if (outcome === 'rejected' && count > 0) return 'rejected, but applied';
  return undefined;
}

function select(writes: readonly FinishedWrite[], kind: string, outcome: string): FinishedWrite[] {
  return writes.filter((write) => write.kind === kind && write.outcome === outcome);
}

function checkItems(writes: readonly FinishedWrite[], values: Values): string[] {
  const deleted = new Set(select(writes, 'delete', 'applied').map(({ key }) => key));
  const created = select(writes, 'create', 'applied').map(({ key = '' }) => key);
  const missing = created.filter((key) => !(key in values) && !deleted.has(key));
  // Each delete with an unknown outcome can explain one missing item.
  const isExplained = missing.length <= select(writes, 'delete', 'unknown').length;
  return isExplained ? [] : [`lost: some of ${missing.join(', ')}`];
}

function checkTransfers(writes: readonly FinishedWrite[], values: Values): string[] {
  const total = getCount(values, 'right');
  const least = select(writes, 'transfer', 'applied').length;
  const most = least + select(writes, 'transfer', 'unknown').length;
  if (!isBalanced(values)) return ['half a batch: the transfers do not add up to 0'];
  if (total < least) return [`lost: ${least - total} transfers`];
  if (total > most) return [`doubled: ${total - most} transfers`];
  return [];
}
