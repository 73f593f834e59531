import { setTimeout } from 'node:timers/promises';
import { io, type Socket } from 'socket.io-client';
import type { Random } from '../../../src/model/base/random.js';
import { eventually } from '../../tools/eventually.js';
import type { PeerProcess } from '../../tools/peer-process.js';
import type { Ack } from '../../tools/socket-client.js';
import type { Answer, Call, Op } from './history.js';
import { Tally } from './tally.js';

const KEYS_AT_A_TIME = 2;
/** With so many calls, or writes without an answer, a key gives way to a new one: that bounds the checker's search. */
const [MOST_CALLS, MOST_OPEN] = [200, 6];
const LONGEST_PAUSE_MS = 400;
const PATIENCE_MS = 1500;
const MIXED = ['set', 'set', 'swap', 'swap', 'incr', 'incr', 'delete', 'read'] as const;
const CLIENTS_PER_PEER = 3;
/** For spells of this length those of a peer only read: at a deposed leader one write that hangs would hold up all stale reads. */
const SPELL_MS = 3000;
const SILENCE = 'no answer';
const NOT_DONE = ['NOT_LEADER', 'OVERLOADED', 'TIMEOUT'];
/** All that a call may come to. */
export const OUTCOMES = ['ok', 'PRECONDITION_FAILED', ...NOT_DONE, 'OUTCOME_UNKNOWN', 'CATCHING_UP', SILENCE];

interface Row {
  readonly value?: number;
  readonly version?: string;
  readonly found?: boolean;
}

export interface Key {
  readonly name: string;
  readonly calls: Call[];
  /** Writes that have no answer, yet or for good. */
  open: number;
  /** By the last answer that named a write: the condition of the next swap. */
  seen: Row;
}

/** Clients at every peer, and what they were told. */
export class Clients {
  readonly keys: Key[] = [];
  readonly kinds = new Tally();
  readonly outcomes = new Tally();
  readonly #present: Key[] = [];
  readonly #random: Random;
  readonly #record: (line: object) => void;

  constructor(random: Random, record: (line: object) => void) {
    this.#random = random;
    this.#record = record;
  }

  async work({ name, url }: PeerProcess, goesOn: () => boolean): Promise<void> {
    const socket = io(url, { forceNew: true, transports: ['websocket'], reconnectionDelayMax: 200 });
    let kinds: readonly Op['do'][] = MIXED;
    const spells = setInterval(() => (kinds = this.#random.float() < 1 / 2 ? MIXED : ['read']), SPELL_MS);
    const client = async (): Promise<void> => {
      while (goesOn()) {
        if (socket.connected) await this.#call(name, socket, this.#key(), this.#random.pick(kinds) ?? 'read');
        // Every other call follows at once, so that calls overlap although they are few.
        await setTimeout(Math.max(0, this.#random.integer(-LONGEST_PAUSE_MS, LONGEST_PAUSE_MS)));
      }
    };
    await Promise.all(Array.from({ length: CLIENTS_PER_PEER }, client));
    clearInterval(spells);
    socket.disconnect();
  }

  /** The last call of each key: if an acknowledged write was lost, however long after, no order explains it. */
  async readAll(peer: PeerProcess): Promise<void> {
    for (const key of this.keys)
      await eventually(
        `${key.name} is read`,
        async () => (await this.#call(peer.name, await peer.socket(), key, 'read')) === 'ok',
      );
  }

  #key(): Key {
    const place = this.#random.integer(0, KEYS_AT_A_TIME - 1);
    const key = this.#present[place];
    if (key && key.calls.length < MOST_CALLS && key.open < MOST_OPEN) return key;
    const next = { name: `k${this.keys.length}`, calls: [], open: 0, seen: {} };
    this.keys.push(next);
    return (this.#present[place] = next);
  }

  #op(kind: Op['do'], { seen }: Key): Op {
    if (kind === 'read' || kind === 'delete') return { do: kind };
    // Of so many that no value or sum comes twice: then a condition on a dot is one on its value.
    const value = this.#random.uint32() * 2 ** 12 + this.#random.integer(1, 2 ** 12);
    return kind === 'swap' ? { do: kind, value, from: seen.value ?? null } : { do: kind, value };
  }

  async #call(peer: string, socket: Socket, key: Key, kind: Op['do']): Promise<string> {
    const [op, begin, isWrite] = [this.#op(kind, key), performance.now(), kind !== 'read'];
    if (isWrite) key.open++;
    const asked = socket.timeout(PATIENCE_MS).emitWithAck(...eventOf(key, op)) as Promise<Ack>;
    const ack = await asked.catch(() => undefined);
    const outcome = ack ? (ack.error?.code ?? 'ok') : SILENCE;
    const row = (ack?.value ?? {}) as Row;
    const answer =
      outcome === 'ok' ? answerIn(row, op) : outcome === 'PRECONDITION_FAILED' ? false : undefined;
    const call = { op, begin, end: performance.now(), ...(answer !== undefined && { answer }) };
    const staysOpen = isWrite && answer === undefined && !NOT_DONE.includes(outcome);
    if (answer !== undefined || staysOpen) key.calls.push(call);
    if (isWrite && !staysOpen) key.open--;
    if (outcome === 'ok') key.seen = kind === 'delete' ? {} : { ...op, ...row };
    this.kinds.add(kind);
    this.outcomes.add(outcome);
    this.#record({ key: key.name, peer, ...call, outcome, version: row.version });
    return outcome;
  }
}

function eventOf({ name, seen }: Key, op: Op): [event: string, ...args: unknown[]] {
  if (op.do === 'read') return ['entry', name, { consistency: 'linearizable' }];
  if (op.do === 'swap') return ['set', name, op.value, { ifVersion: seen.version ?? null }];
  return 'value' in op ? [op.do, name, op.value] : [op.do, name];
}

function answerIn(row: Row, op: Op): Answer {
  if (op.do === 'delete') return row.found === true;
  return op.do === 'read' || op.do === 'incr' ? (row.value ?? null) : true;
}
