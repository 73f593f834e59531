import type { SourcePatch } from '../source-patches.ts';

/**
 * A source patch that breaks one rule of docs/internals/consensus.md. Some seed must then fail with a
 * violation that matches `expected`.
 */
export interface TransactionMutant {
  readonly name: string;
  readonly expected: RegExp;
  readonly patches: readonly SourcePatch[];
}

const mutant = (name: string, expected: RegExp, ...patches: SourcePatch[]): TransactionMutant => ({
  name,
  expected,
  patches,
});

const COORDINATOR = 'model/transactions/coordinator';
const RECOVERY = 'model/transactions/recovery';
const EVALUATE = 'replica/consensus/transactions/evaluate-part';
const LOCKS = 'replica/consensus/transactions/key-locks';
const PARTICIPANT = 'replica/consensus/transactions/participant';
const RECORDS = 'replica/consensus/transactions/records';
const TABLE = 'replica/consensus/transactions/record-table';

const ANOMALY = /not serializable|total/;
const APPLIED_TWICE = /not serializable|two outcomes/;

export const MUTANTS: readonly TransactionMutant[] = [
  mutant('exclusive locks: a write ignores them', ANOMALY, [LOCKS, 'this.checkReadable(key);', '']),
  mutant('exclusive locks: a check ignores them', ANOMALY, [
    EVALUATE,
    'pending.locks.checkReadable(key);',
    '',
  ]),
  mutant('shared locks: a write ignores them', ANOMALY, [LOCKS, 'this.#shared.has(key)', 'false']),
  mutant('shared locks: they are never released', /locked/, [
    LOCKS,
    'incrementCount(this.#shared, key, -1)',
    ';',
  ]),
  mutant('expiring checks: a value with a TTL gets a shared lock', ANOMALY, [
    EVALUATE,
    'getExpiry(current) < Infinity',
    'false',
  ]),
  mutant('unanimous prepare: commits although a participant refused', ANOMALY, [
    COORDINATOR,
    'if (error) return error;',
    'if (error) return deciderVote.verdict?.rows ? { verdict: { rows: [] } } : error;',
  ]),
  mutant('unanimous prepare: ignores a failed check', ANOMALY, [
    COORDINATOR,
    'if (failed.length > 0)',
    'if (failed.length > 0 && verdicts[0].rows) return { verdict: { rows: [] } }; if (failed.length > 0)',
  ]),
  mutant('first decision: commits after an abort', ANOMALY, [
    PARTICIPANT,
    'if (!record) return {};',
    'if (!record) return { verdict };',
  ]),
  mutant('first decision: aborts after a commit', ANOMALY, [
    PARTICIPANT,
    "if (record?.state === 'committed') return true;",
    '',
  ]),
  mutant('first decision: recovery does not log its abort', ANOMALY, [
    PARTICIPANT,
    'this.records.remove(attempt.id, []);',
    'return record.header.buckets[0] !== this.#context.log.bucket.name;',
  ]),
  mutant('fence: accepts a prepare after the abort', ANOMALY, [RECORDS, 'attempt.id === id', 'false']),
  mutant('watermark: accepts a prepare whose abort was forgotten', ANOMALY, [
    RECORDS,
    'startedAt <= watermark',
    'false',
  ]),
  mutant('durable locks: a new leader loads the records without their locks', ANOMALY, [
    TABLE,
    'of readRecords(context)) this.#insert(stored, dueAt);',
    'of readRecords(context)) { this.#insert(stored, dueAt); pending.locks.release(stored.record); }',
  ]),
  mutant('forget last: the coordinator does not wait for the participants', ANOMALY, [
    COORDINATOR,
    '!replies.some((reply) => reply instanceof RumeurError)',
    'true',
  ]),
  mutant('forget last: recovery does not wait for the participants', ANOMALY, [
    RECOVERY,
    'replies.every(hasFinished)',
    'true',
  ]),
  mutant('unknown outcome: aborts without a reply from the decider', ANOMALY, [
    COORDINATOR,
    'if (result instanceof RumeurError) continue;',
    'if (result instanceof RumeurError) return createUnknownError();',
  ]),
  mutant('unknown outcome: reports a deleted decision as an abort', ANOMALY, [
    COORDINATOR,
    'attempt === 0',
    'true',
  ]),
  mutant('reads wait: a read ignores prepared keys', ANOMALY, [
    'replica/consensus/proposals/proposal-handler',
    'this.participant.records.defer(proposal, command.keys)',
    'false',
  ]),
  mutant('recorded outcome: a retry runs again', APPLIED_TWICE, [
    PARTICIPANT,
    'if (recorded) return recorded;',
    '',
  ]),
  mutant('one attempt: the idempotency key is not locked', /retry refused/, [
    PARTICIPANT,
    'exclusive.add(toRecordId(idempotency.key));',
    ';',
  ]),
  mutant('recovery: a participant does not finish', /locked/, [RECOVERY, 'bucket === decider', 'true']),
  mutant('recovery: a participant aborts without the decider', ANOMALY, [
    RECOVERY,
    ' || reply instanceof RumeurError',
    '',
  ]),
  mutant('recovery: a new leader ignores the records of earlier leaders', /locked/, [
    TABLE,
    'INHERITED_TIMEOUTS = 1',
    'INHERITED_TIMEOUTS = Infinity',
  ]),
];
