/** Runs the calls of one key in the order in which they were made. This module has no I/O, timers or clock. */
import { Fifo } from '../../model/base/collections.ts';

/** Consecutive calls with the same access start in order and then overlap, unless it is `exclusive` or `bucket`. */
export type KeyAccess = 'read' | 'increment' | 'write' | 'clear' | 'bucket' | 'exclusive';

/** The place of one call in the order. */
export interface OrderTicket {
  readonly access: KeyAccess;
  readonly groups: CallGroup[];
  /** The calls that wait for the start of this one. */
  readonly followers: OrderTicket[];
  /** The number of earlier calls and groups that it still waits for. */
  blockers: number;
  isFree: boolean;
  /** The caller's callback for a ticket that must wait. It runs before any later call of these keys becomes free. */
  onFree: (() => void) | undefined;
}

/** Consecutive calls of one key that may overlap. */
interface CallGroup {
  readonly key: string;
  readonly access: KeyAccess;
  unsettled: number;
  last: OrderTicket;
  /** The first call of the next group. */
  next: OrderTicket | undefined;
}

export class CallOrder {
  /** The newest group of each key that has unsettled calls. */
  readonly #newest = new Map<string, CallGroup>();
  /** The unsettled calls that act on all keys with a prefix. */
  readonly #prefixes = new Map<OrderTicket, string>();
  readonly #unblocked = new Fifo<OrderTicket>();

  get size(): number {
    return this.#newest.size + this.#prefixes.size;
  }

  /** Whether an unsettled call acts on the key. */
  has(key: string): boolean {
    return this.#newest.has(key) || [...this.#prefixes.values()].some((prefix) => key.startsWith(prefix));
  }

  /** Lists the keys with a prefix whose newest call still waits. */
  listWaitingKeys(prefix: string): string[] {
    const groups = [...this.#newest.values()];
    return groups.filter(({ key, last }) => !last.isFree && key.startsWith(prefix)).map(({ key }) => key);
  }

  /**
   * Registers a call, which may start once its ticket is free. The caller must call `leave`, even if the call
   * times out while it waits.
   * @param keys distinct keys. With the access `clear` or `bucket`, each one is a prefix.
   * @param readOnlyKeys those of `keys` that the call only reads, whatever its `access` is
   * @param incrementKeys those that it only increments
   */
  enter(
    keys: readonly string[],
    access: KeyAccess,
    readOnlyKeys?: readonly string[],
    incrementKeys?: readonly string[],
  ): OrderTicket {
    const ticket = { access, groups: [], followers: [], blockers: 0, isFree: false, onFree: undefined };
    const readOnly = readOnlyKeys?.length ? new Set(readOnlyKeys) : undefined;
    const incremented = incrementKeys?.length ? new Set(incrementKeys) : undefined;
    for (const key of keys) {
      if (access === 'clear' || access === 'bucket') this.#enterPrefix(ticket, key);
      else if (incremented?.has(key)) this.#enterKey(ticket, key, 'increment');
      else this.#enterKey(ticket, key, readOnly?.has(key) ? 'read' : access);
    }
    ticket.isFree = ticket.blockers === 0;
    return ticket;
  }

  #enterPrefix(ticket: OrderTicket, prefix: string): void {
    // The prefix also counts as a key, which orders the calls whose prefixes overlap.
    this.#enterKey(ticket, prefix, ticket.access);
    this.#prefixes.set(ticket, prefix);
    for (const key of this.#newest.keys()) {
      if (key !== prefix && key.startsWith(prefix)) this.#append(ticket, key);
    }
  }

  #enterKey(ticket: OrderTicket, key: string, access: KeyAccess): void {
    if (this.#prefixes.size > 0 && !this.#newest.has(key)) {
      for (const [earlier, prefix] of this.#prefixes) {
        if (key.startsWith(prefix)) this.#append(earlier, key);
      }
    }
    this.#append(ticket, key, access);
  }

  #append(ticket: OrderTicket, key: string, access = ticket.access): void {
    let group = this.#newest.get(key);
    if (group?.access === access && access !== 'exclusive' && access !== 'bucket') {
      if (!group.last.isFree && !ticket.isFree) {
        group.last.followers.push(ticket);
        ticket.blockers++;
      }
      group.last = ticket;
      group.unsettled++;
    } else {
      if (group) {
        group.next = ticket;
        ticket.blockers++;
      }
      group = { key, access, unsettled: 1, last: ticket, next: undefined };
      this.#newest.set(key, group);
    }
    ticket.groups.push(group);
  }

  /** Ends a call. Further calls for the same ticket do nothing. */
  leave(ticket: OrderTicket): void {
    // The later calls must still wait for the earlier ones.
    if (!ticket.isFree) {
      ticket.onFree = () => this.leave(ticket);
      return;
    }
    this.#prefixes.delete(ticket);
    for (const group of ticket.groups.splice(0)) {
      group.unsettled--;
      if (group.unsettled > 0) continue;
      if (group.next) this.#unblock(group.next);
      else this.#newest.delete(group.key);
    }
  }

  #unblock(ticket: OrderTicket): void {
    ticket.blockers--;
    if (ticket.blockers > 0) return;
    this.#unblocked.push(ticket);
    // The loop below is already running. Recursion would overflow the stack in a long chain of calls.
    if (this.#unblocked.length > 1) return;
    for (let next = this.#unblocked.peek(); next; next = this.#unblocked.peek()) {
      next.isFree = true;
      next.onFree?.();
      for (const follower of next.followers.splice(0)) this.#unblock(follower);
      this.#unblocked.shift();
    }
  }
}
