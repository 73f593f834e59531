import { getOrCreate } from '../base/collections.ts';
import type { RecordOf } from './signed-record.ts';
import type { StatementOf } from './trust-statement-schemas.ts';

interface Purge {
  readonly record: RecordOf<'purge'>;
  readonly except: ReadonlySet<number>;
}

export const getTokenSerial = ({ serial, createdAt }: StatementOf<'token'>): number => serial ?? createdAt;

/** The tokens of a `TrustState`. It takes tokens and revocations one at a time, in any order. */
export class TokenTable {
  /** The valid, unrevoked tokens by digest. */
  readonly active = new Map<string, StatementOf<'token'>>();
  readonly #records = new Map<string, RecordOf<'token'>>();
  readonly #revokedAt = new Map<string, number>();
  readonly #purgesByIssuer = new Map<string, Purge[]>();
  readonly #lastSerials = new Map<string, number>();

  constructor(purges: readonly RecordOf<'purge'>[]) {
    for (const record of purges) {
      const { subject, upTo, except } = record.statement;
      getOrCreate(this.#purgesByIssuer, subject, () => []).push({ record, except: new Set(except) });
      this.#noteSerial(subject, upTo);
    }
  }

  add(record: RecordOf<'token'>): void {
    const { by, statement } = record;
    const serial = getTokenSerial(statement);
    this.#noteSerial(by, serial);
    if (this.isPurged(by, serial)) return;
    if (this.#revokedAt.has(statement.subject)) return;
    this.#records.set(statement.subject, record);
    this.active.set(statement.subject, statement);
  }

  revoke({ subject, at = 0 }: StatementOf<'revoke'>): void {
    this.#revokedAt.set(subject, Math.min(at, this.#revokedAt.get(subject) ?? Infinity));
    this.active.delete(subject);
  }

  /** Returns when a token expires or was revoked, or `Infinity`. */
  getEndTime({ subject, expiresAt }: StatementOf<'token'>): number {
    return Math.min(expiresAt ?? Infinity, this.#revokedAt.get(subject) ?? Infinity);
  }

  isPurged(issuer: string, serial: number): boolean {
    const purges = this.#purgesByIssuer.get(issuer) ?? [];
    return purges.some((purge) => endsSerial(purge, serial));
  }

  listPurges(issuer: string): StatementOf<'purge'>[] {
    const purges = this.#purgesByIssuer.get(issuer) ?? [];
    return purges.map(({ record }) => record.statement);
  }

  /** Lists the purges that another purge includes. */
  listRedundantPurges(): RecordOf<'purge'>[] {
    const redundant = [...this.#purgesByIssuer.values()].flatMap((purges) =>
      purges.filter((purge) => purges.some((other) => supersedes(other, purge))),
    );
    return redundant.map(({ record }) => record);
  }

  /** Serials follow the clock, so that an issuer with a restored disk does not reuse a purged one. */
  getNextSerial(issuer: string, now: number): number {
    return Math.max(now, (this.#lastSerials.get(issuer) ?? 0) + 1);
  }

  buildRevocation(subject: string, at: number): StatementOf<'revoke'> {
    const record = this.#records.get(subject);
    const token = record && { by: record.by, serial: getTokenSerial(record.statement) };
    return { kind: 'revoke', subject, at, token };
  }

  countUnexpired(now: number): number {
    let count = 0;
    for (const { expiresAt } of this.active.values()) {
      if (expiresAt === null || expiresAt > now) count++;
    }
    return count;
  }

  #noteSerial(issuer: string, serial: number): void {
    this.#lastSerials.set(issuer, Math.max(serial, this.#lastSerials.get(issuer) ?? 0));
  }
}

const endsSerial = ({ record, except }: Purge, serial: number): boolean =>
  serial <= record.statement.upTo && !except.has(serial);

function includes(outer: Purge, inner: Purge): boolean {
  const { upTo, except } = outer.record.statement;
  if (upTo < inner.record.statement.upTo) return false;
  return !except.some((serial) => endsSerial(inner, serial));
}

function supersedes(a: Purge, b: Purge): boolean {
  if (a === b || !includes(a, b)) return false;
  const areEqual = includes(b, a);
  return !areEqual || a.record.id > b.record.id;
}
