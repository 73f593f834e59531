import { setTimeout } from 'node:timers/promises';
import { io, type Socket } from 'socket.io-client';
import type { Random } from '../../../src/model/base/random.ts';
import { eventually } from '../../tools/eventually.ts';
import type { TestPeer } from '../../tools/test-peer.ts';
import type { Ack } from '../../tools/socket-client.ts';
import type { RegisterResult, RegisterCall, RegisterOp } from './history.ts';
import { EventCounts } from './event-counts.ts';

const KEYS_AT_A_TIME = 2;
/**
 * Clients move to a new key after `MAX_CALLS` calls, or once `MAX_OPEN` writes are pending or have an unknown
 * outcome. These limits keep the linearizability checker's search small.
 */
const MAX_CALLS = 200;
const MAX_OPEN = 6;
const MAX_PAUSE_MS = 400;
const TIMEOUT_MS = 1500;
const MIXED = ['set', 'set', 'swap', 'swap', 'incr', 'incr', 'delete', 'read'] as const;
const CLIENTS_PER_PEER = 3;
/**
 * The length of a phase. In each phase, a peer's clients either send a mix of calls or send only reads.
 * Without read-only phases, the clients of a deposed leader would hang in writes, and would never make the
 * stale reads that the test looks for.
 */
const PHASE_MS = 3000;
const NO_RESPONSE = 'no response';
const NOT_APPLIED = ['NOT_LEADER', 'OVERLOADED', 'TIMEOUT'];
/** All expected outcomes of a call. */
export const OUTCOMES = [
  'ok',
  'PRECONDITION_FAILED',
  ...NOT_APPLIED,
  'OUTCOME_UNKNOWN',
  'CATCHING_UP',
  NO_RESPONSE,
];

interface Row {
  readonly value?: number;
  readonly version?: string;
  readonly found?: boolean;
}

export interface KeyHistory {
  readonly name: string;
  readonly calls: RegisterCall[];
  /** Number of writes that are pending or have an unknown outcome. */
  open: number;
  /** The last value and version seen. The next swap uses them as its condition. */
  seen: Row;
}

/** Runs clients at every peer and records their calls. */
export class LeaderClients {
  readonly keys: KeyHistory[] = [];
  readonly kinds = new EventCounts();
  readonly outcomes = new EventCounts();
  readonly #present: KeyHistory[] = [];
  readonly #random: Random;
  readonly #record: (line: object) => void;

  constructor(random: Random, record: (line: object) => void) {
    this.#random = random;
    this.#record = record;
  }

  async work({ name, url }: TestPeer, shouldContinue: () => boolean): Promise<void> {
    const socket = io(url, { forceNew: true, transports: ['websocket'], reconnectionDelayMax: 200 });
    let kinds: readonly RegisterOp['do'][] = MIXED;
    const startPhase = (): void => {
      kinds = this.#random.float() < 1 / 2 ? MIXED : ['read'];
    };
    const phases = setInterval(startPhase, PHASE_MS);
    const client = async (): Promise<void> => {
      while (shouldContinue()) {
        if (socket.connected) await this.#call(name, socket, this.#key(), this.#random.pick(kinds) ?? 'read');
        // Skip the pause half of the time, so that calls overlap even at a low request rate.
        await setTimeout(Math.max(0, this.#random.integer(-MAX_PAUSE_MS, MAX_PAUSE_MS)));
      }
    };
    await Promise.all(Array.from({ length: CLIENTS_PER_PEER }, client));
    clearInterval(phases);
    socket.disconnect();
  }

  /** Reads every key once more. A lost acknowledged write then makes the key's history non-linearizable. */
  async readAll(peer: TestPeer): Promise<void> {
    for (const key of this.keys) {
      await eventually(`${key.name} is read`, async () => {
        const socket = await peer.socket();
        const outcome = await this.#call(peer.name, socket, key, 'read');
        return outcome === 'ok';
      });
    }
  }

  #key(): KeyHistory {
    const index = this.#random.integer(0, KEYS_AT_A_TIME - 1);
    const key = this.#present[index];
    if (key && key.calls.length < MAX_CALLS && key.open < MAX_OPEN) return key;
    const next = { name: `k${this.keys.length}`, calls: [], open: 0, seen: {} };
    this.keys.push(next);
    return (this.#present[index] = next);
  }

  #op(kind: RegisterOp['do'], { seen }: KeyHistory): RegisterOp {
    if (kind === 'read' || kind === 'delete') return { do: kind };
    // Draw from a range so large that no value or sum repeats. Each value then identifies one version, so the
    // checker can model a version check as a comparison of values.
    const value = this.#random.uint32() * 2 ** 12 + this.#random.integer(1, 2 ** 12);
    return kind === 'swap' ? { do: kind, value, from: seen.value ?? null } : { do: kind, value };
  }

  async #call(peer: string, socket: Socket, key: KeyHistory, kind: RegisterOp['do']): Promise<string> {
    const op = this.#op(kind, key);
    const begin = performance.now();
    const isWrite = kind !== 'read';
    if (isWrite) key.open++;
    const request = socket.timeout(TIMEOUT_MS).emitWithAck(...buildEvent(key, op)) as Promise<Ack>;
    const ack = await request.catch(() => undefined);
    const outcome = ack ? (ack.error?.code ?? 'ok') : NO_RESPONSE;
    const row = (ack?.value ?? {}) as Row;
    let result;
    if (outcome === 'ok') result = parseResult(row, op);
    else if (outcome === 'PRECONDITION_FAILED') result = false;
    const call = { op, begin, end: performance.now(), ...(result !== undefined && { result }) };
    const staysOpen = isWrite && result === undefined && !NOT_APPLIED.includes(outcome);
    if (result !== undefined || staysOpen) key.calls.push(call);
    if (isWrite && !staysOpen) key.open--;
    if (outcome === 'ok') key.seen = kind === 'delete' ? {} : { ...op, ...row };
    this.kinds.add(kind);
    this.outcomes.add(outcome);
    this.#record({ key: key.name, peer, ...call, outcome, version: row.version });
    return outcome;
  }
}

function buildEvent({ name, seen }: KeyHistory, op: RegisterOp): [event: string, ...args: unknown[]] {
  if (op.do === 'read') return ['entry', name, { consistency: 'linearizable' }];
  if (op.do === 'swap') return ['set', name, op.value, { ifVersion: seen.version ?? null }];
  return 'value' in op ? [op.do, name, op.value] : [op.do, name];
}

function parseResult(row: Row, op: RegisterOp): RegisterResult {
  if (op.do === 'delete') return row.found === true;
  if (op.do === 'read' || op.do === 'incr') return row.value ?? null;
  return true;
}
