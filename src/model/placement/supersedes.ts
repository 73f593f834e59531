import { DeletedSerials } from './deleted-serials.ts';
import { type CatalogStatement, type DeletionSummary, toCanonicalText } from './statements.ts';

type RevisedStatement = Extract<CatalogStatement, { revision: number }>;

/**
 * Whether `next` replaces another statement of its kind. This is a strict order, so two peers never each remove
 * a statement in favour of the other one.
 */
export function supersedes(next: CatalogStatement, current: CatalogStatement): boolean {
  if (next.kind === 'summary' && current.kind === 'summary') return isProperSuperset(next, current);
  if (!('revision' in next && 'revision' in current)) return false;
  const isRival = next.kind === current.kind && next.id === current.id && next.name === current.name;
  return isRival && isLater(next, current);
}

function isProperSuperset(next: DeletionSummary, current: DeletionSummary): boolean {
  if (next === current || next.page !== current.page) return false;
  return new DeletedSerials([next]).includes(current) && !new DeletedSerials([current]).includes(next);
}

function isLater(next: RevisedStatement, current: RevisedStatement): boolean {
  if (next.revision !== current.revision) return next.revision > current.revision;
  // Of two concurrent TTLs the longer one wins, because the shorter one would delete data.
  if (next.kind === 'ttl' && current.kind === 'ttl') {
    return (next.ttlMs ?? Infinity) > (current.ttlMs ?? Infinity);
  }
  // The content breaks a tie, so that all peers choose the same statement.
  return toCanonicalText(next) > toCanonicalText(current);
}
