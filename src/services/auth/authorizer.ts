import { type ErrorCode, RumeurError } from '../../model/base/errors.js';
import { scopeToCaller } from '../../model/idempotency.js';
import { type Access, covers, type Keys, SOME_KEY } from '../../model/security/grant.js';
import { timed } from '../meter.js';
import type { Identity, Reply } from '../../contract/operation.js';
import type { Caller, Operation, Pass } from '../operation.js';
import type { Options } from '../../contract/options.js';
import { seesCluster } from './allow-all.js';
import type { Services } from '../services.js';
import type { Soon } from '../../contract/maybe-promise.js';
import type { Held } from './caller-quota.js';
import type { Audit, Deed, Kind } from './audit.js';
import type { Holder } from './principal-store.js';
import { isAboutTrust, type Need, RULES, type Wish } from './permissions.js';

export const unauthenticated = (why: string): RumeurError =>
  new RumeurError('UNAUTHENTICATED', why, {
    hint: 'rumeur token create makes one; send it as Authorization: Bearer, or with Socket.IO as auth: { token }',
  });

const KINDS: Readonly<Record<Access, Kind>> = {
  read: 'reads',
  write: 'writes',
  admin: 'administration',
};
/** Their hints list buckets. */
const NAMING_BUCKETS: readonly ErrorCode[] = ['BUCKET_UNKNOWN', 'UNSUPPORTED_BY_POLICY', 'INVALID_STATE'];
/** Their messages may have paths, or anything. */
const OF_THE_MACHINE: readonly ErrorCode[] = ['DISK_FULL', 'DISK_FAILED', 'INTERNAL'];
/** They count as refusals: no sound client causes many. */
const NONSENSE: readonly ErrorCode[] = ['EVENT_UNKNOWN', 'ARGUMENT_INVALID'];
/** So much of a cursor counts as one watch more: it is kept, and anybody can make up one of megabytes. */
const CURSOR_CHARACTERS = 2048;

/** The pass of a caller of a secure peer, at whichever door. */
export class CheckedPass implements Pass {
  readonly holder: Holder;
  readonly address: string;
  /** Whether an operation has run with it, and so is on record. */
  hasPerformed = false;
  readonly #audit: Audit;

  constructor(holder: Holder, address: string, audit: Audit) {
    this.holder = holder;
    this.address = address;
    this.#audit = audit;
  }

  get identity(): Identity {
    return this.holder.identity;
  }

  get callerId(): string | undefined {
    return this.holder.account && (this.holder.id ?? 'anybody');
  }

  get isAnonymous(): boolean {
    return this.identity.name === null;
  }

  may(access: Access, bucket: string, keys: Keys): boolean {
    return this.holder.grants.some((grant) => covers(grant, access, bucket, keys));
  }

  count(): void {
    const refusal = this.holder.account?.count();
    if (refusal) throw this.refuse({ act: 'request' }, refusal);
  }

  /** Looks at no data: a refusal is the same whatever exists. @throws `UNAUTHENTICATED`, `FORBIDDEN` */
  check(wish: Wish, service: Services): readonly Need[] {
    const needs = RULES[wish.act.resource].needs(wish, service);
    const lacking = needs.find((need) => !this.may(...need));
    const refusal = this.#refusalOf(wish, lacking);
    if (refusal) throw this.refuse(deedOf(wish, lacking ? [lacking] : needs), refusal);
    return needs;
  }

  #refusalOf(wish: Wish, lacking: Need | undefined): RumeurError | undefined {
    const { name, resource } = wish.act;
    const lapse = this.holder.lapse?.();
    if (lapse !== undefined) return unauthenticated(lapse);
    if (this.isAnonymous && (lacking || isAboutTrust(wish) || this.holder.grants.length === 0))
      return unauthenticated(`${name} needs a token`);
    if (!lacking) return undefined;
    const granted = this.identity.grants.map((grant) => `"${grant}"`).join(', ');
    return new RumeurError('FORBIDDEN', `${name} needs the grant ${lacking[0]} on ${RULES[resource].on}`, {
      hint: `the token ${this.identity.name} has ${granted}: name a bucket and a key or prefix within that, or use another token`,
    });
  }

  perform(act: Operation, caller: Caller, args: readonly unknown[], options: Options): Soon<Reply> {
    const wish = { act, subject: args[0], options };
    const needs = this.check(wish, caller.service);
    this.hasPerformed = true;
    const run = (): Soon<Reply> => this.#countPending(act, () => act.run(caller, args, this.#apart(options)));
    if (!this.#audit.keeps(KINDS[act.access])) return run();
    return timed(run, (outcome) => {
      const deed = deedOf(wish, needs);
      // Only of what went well is it known that it is no secret in the wrong place.
      const isTold = act.access === 'admin' && outcome === 'ok' && act.args[0]?.secret !== true;
      const { grants, ttlMs, evict } = options;
      this.record(
        KINDS[act.access],
        isTold ? { ...deed, subject: args[0], grants, ttlMs, evict } : deed,
        outcome,
        outcome === 'ok' && act.alwaysAudited,
      );
    });
  }

  /**
   * Counts an operation against `pendingRequests` until it ends, even if its client has disconnected.
   * @throws `RATE_LIMITED`
   */
  #countPending({ name, ignoresPendingLimit }: Operation, run: () => Soon<Reply>): Soon<Reply> {
    const { account } = this.holder;
    if (!account || ignoresPendingLimit) return run();
    const refusal = account.take('pendingRequests', 1);
    if (refusal) throw this.refuse({ act: name }, refusal);
    const release = (): void => account.give('pendingRequests', 1);
    let reply: Soon<Reply> | undefined;
    try {
      return (reply = run());
    } finally {
      if (reply instanceof Promise) reply.then(release, release);
      else release();
    }
  }

  /** With the `idempotencyKey` of somebody else one would get his answer, or keep his write from being made. */
  #apart(options: Options): Options {
    const id = this.callerId;
    return options.idempotencyKey === undefined || id === undefined
      ? options
      : { ...options, idempotencyKey: scopeToCaller(id, options.idempotencyKey) };
  }

  /** @returns the way to give it back. @throws `RATE_LIMITED` */
  take(what: Held, count = 1): () => void {
    const { account } = this.holder;
    const refusal = account?.take(what, count);
    if (refusal) throw this.refuse({ act: what === 'watches' ? 'watch' : 'connect' }, refusal);
    return () => account?.give(what, count);
  }

  watch(begin: () => () => void, since = ''): () => void {
    const give = this.take('watches', 1 + Math.floor(since.length / CURSOR_CHARACTERS));
    try {
      const stop = begin();
      return () => {
        give();
        stop();
      };
    } catch (error) {
      give();
      throw error;
    }
  }

  told(error: RumeurError): RumeurError {
    const { code, message } = error;
    if (NONSENSE.includes(code)) this.holder.account?.refused();
    if (seesCluster(this)) return error;
    if (NAMING_BUCKETS.includes(code))
      return new RumeurError(code, message, {
        hint: 'buckets lists those that you may use, with their policies',
      });
    if (OF_THE_MACHINE.includes(code))
      return new RumeurError(code, 'this peer has a failure', {
        hint: 'ask another one; the log of this one tells more',
      });
    return error;
  }

  /** Books a refusal. @returns it */
  refuse(deed: Deed, refusal: RumeurError): RumeurError {
    this.holder.account?.refused();
    this.record('refusals', deed, refusal.code);
    return refusal;
  }

  record(kind: Kind, deed: Deed, outcome = 'ok', isForced = false): void {
    this.#audit.record(
      kind,
      {
        who: this.identity.name,
        id: this.holder.id,
        from: this.address,
        ...deed,
        outcome,
      },
      isForced,
    );
  }
}

/** They come from outside, at any length. */
const brief = (text: string): string => (text.length > 128 ? `${text.slice(0, 125)}...` : text);

/** For the audit log. Of a batch: its last key, and how many it has. */
export function deedOf({ act: { name: act }, subject }: Wish, needs: readonly Need[]): Deed {
  const [, bucket, keys = SOME_KEY] = needs.at(-1) ?? [];
  if (bucket === undefined) return { act };
  const key = keys === SOME_KEY ? undefined : brief(typeof keys === 'string' ? keys : `${keys.prefix}*`);
  return { act, bucket: brief(bucket), key, count: Array.isArray(subject) ? subject.length : undefined };
}
