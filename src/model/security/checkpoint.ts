import { computeDigest } from './key-fingerprint.js';
import type { CheckpointRef, KeyOrigin, SettledKey, StatementOf } from './trust-statement-schemas.js';

export type CheckpointStatement = StatementOf<'checkpoint'>;
export type CheckpointContent = Omit<CheckpointStatement, 'kind' | 'subject'>;

/** The part of a checkpoint that a membership proof shows. `rest` is a digest of the other parts. */
export interface CheckpointHead {
  readonly cutoff: number;
  readonly admins: string[];
  readonly rest: string;
}

/** An adopted checkpoint, indexed for lookups. See "Security records" in docs/internals/ageing.md. */
export class Checkpoint {
  readonly statement: CheckpointStatement;
  readonly keys: ReadonlyMap<string, SettledKey>;
  readonly records: ReadonlySet<string>;
  readonly banned: ReadonlySet<string>;

  constructor(statement: CheckpointStatement) {
    this.statement = statement;
    this.keys = new Map(statement.keys.map((key) => [key.subject, key]));
    this.records = new Set(statement.records);
    this.banned = new Set(statement.banned.map(({ key }) => key));
  }

  /** Whether `id` names this checkpoint, or an earlier one that it confirms. */
  includes(id: string): boolean {
    return id === this.statement.subject || this.statement.previous.includes(id);
  }

  /** Whether a key joined this cluster before the cutoff, and has not stayed. */
  hasForgotten(key: string, origin: KeyOrigin | undefined): boolean {
    if (!origin || this.keys.has(key)) return false;
    const { cutoff, clusters } = this.statement;
    return origin.at <= cutoff && clusters.includes(origin.cluster);
  }

  /** Whether an admission no longer counts. */
  replaces(by: string, { subject, origin, root, url, at = 0 }: StatementOf<'admit'>): boolean {
    if (this.banned.has(subject)) return true;
    // A new peer may have admitted a forgotten key before it learned of this checkpoint.
    if (this.hasForgotten(subject, origin)) return true;
    if (at > this.statement.cutoff) return false;
    if (this.keys.has(by)) {
      const hasInviterAddress = url !== undefined && this.keys.has(subject);
      return !hasInviterAddress;
    }
    // The old admissions of a cluster that merges with this one still count.
    return root !== undefined && this.statement.clusters.includes(computeDigest(root.key));
  }
}

export function toCheckpointHead(content: CheckpointContent): CheckpointHead {
  const { cutoff, root, clusters, keys, records, banned, previous } = content;
  const rest = JSON.stringify([root.key, root.at, clusters, keys, records, banned, previous]);
  return { cutoff, admins: listSettledAdmins(content), rest: computeDigest(rest) };
}

export const listSettledAdmins = ({ keys }: CheckpointContent): string[] =>
  keys.filter(({ role }) => role === undefined).map(({ subject }) => subject);

export const computeCheckpointId = ({ cutoff, admins, rest }: CheckpointHead): string =>
  computeDigest(JSON.stringify([cutoff, admins, rest]));

/** Checkpoints have a total order, so peers that have adopted concurrent ones converge. */
export function isNewerCheckpoint(a: CheckpointRef, b: CheckpointRef | undefined): boolean {
  if (!b) return true;
  return a.cutoff === b.cutoff ? a.subject > b.subject : a.cutoff > b.cutoff;
}

export function findNewestCheckpoint<T extends CheckpointRef>(
  candidates: Iterable<T | undefined>,
): T | undefined {
  let newest: T | undefined;
  for (const candidate of candidates) {
    if (candidate && isNewerCheckpoint(candidate, newest)) newest = candidate;
  }
  return newest;
}
