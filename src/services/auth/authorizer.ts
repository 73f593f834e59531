import { type ErrorCode, RumeurError } from '../../model/base/errors.js';
import { scopeToCaller } from '../../model/idempotency.js';
import { type Access, covers, type Keys, SOME_KEY } from '../../model/security/grant.js';
import { timed } from '../meter.js';
import type { Identity } from '../../contract/schemas/admin.js';
import type { Reply } from '../../contract/operation.js';
import type { Caller, Operation, AuthContext } from '../operation.js';
import type { Options } from '../../contract/options.js';
import { canReadCluster } from './allow-all.js';
import type { Services } from '../services.js';
import type { MaybePromise } from '../../contract/maybe-promise.js';
import type { QuotaResource } from './caller-quota.js';
import type { AuditLog, AuditEvent, AuditCategory } from './audit-log.js';
import type { Principal } from './principal-store.js';
import { changesTrust, type Permission, PERMISSION_RULES, type AccessRequest } from './permissions.js';

export const unauthenticatedError = (why: string): RumeurError =>
  new RumeurError('UNAUTHENTICATED', why, {
    hint: 'rumeur token create makes one; send it as Authorization: Bearer, or with Socket.IO as auth: { token }',
  });

const AUDIT_CATEGORIES: Readonly<Record<Access, AuditCategory>> = {
  read: 'reads',
  write: 'writes',
  admin: 'administration',
};
/** Their hints list buckets. */
const BUCKET_LISTING_CODES: readonly ErrorCode[] = [
  'BUCKET_UNKNOWN',
  'UNSUPPORTED_BY_POLICY',
  'INVALID_STATE',
];
/** Their messages may have paths, or anything. */
const HOST_ERROR_CODES: readonly ErrorCode[] = ['DISK_FULL', 'DISK_FAILED', 'INTERNAL'];
/** They count as refusals: no sound client causes many. */
const MALFORMED_REQUEST_CODES: readonly ErrorCode[] = ['EVENT_UNKNOWN', 'ARGUMENT_INVALID'];
/** So much of a cursor counts as one watch more: it is kept, and anybody can make up one of megabytes. */
const CURSOR_CHARACTERS = 2048;

/**
 * The auth context of one client of a secure peer. It checks grants, charges the client's quota and writes
 * the audit log.
 */
export class Authorizer implements AuthContext {
  readonly principal: Principal;
  readonly address: string;
  /** Whether an operation has run with it, and so is on record. */
  hasPerformed = false;
  readonly #audit: AuditLog;

  constructor(principal: Principal, address: string, audit: AuditLog) {
    this.principal = principal;
    this.address = address;
    this.#audit = audit;
  }

  get identity(): Identity {
    return this.principal.identity;
  }

  get callerId(): string | undefined {
    return this.principal.quota && (this.principal.id ?? 'anybody');
  }

  get isAnonymous(): boolean {
    return this.identity.name === null;
  }

  isAllowed(access: Access, bucket: string, keys: Keys): boolean {
    return this.principal.grants.some((grant) => covers(grant, access, bucket, keys));
  }

  countRequest(): void {
    const refusal = this.principal.quota?.countOperation();
    if (refusal) throw this.refuse({ act: 'request' }, refusal);
  }

  /** Looks at no data: a refusal is the same whatever exists. @throws `UNAUTHENTICATED`, `FORBIDDEN` */
  check(request: AccessRequest, service: Services): readonly Permission[] {
    const permissions = PERMISSION_RULES[request.act.resource].permissions(request, service);
    const missing = permissions.find((permission) => !this.isAllowed(...permission));
    const refusal = this.#findRejection(request, missing);
    if (refusal) throw this.refuse(toAuditEvent(request, missing ? [missing] : permissions), refusal);
    return permissions;
  }

  #findRejection(request: AccessRequest, missing: Permission | undefined): RumeurError | undefined {
    const { name, resource } = request.act;
    const endReason = this.principal.getEndReason?.();
    if (endReason !== undefined) return unauthenticatedError(endReason);
    if (this.isAnonymous && (missing || changesTrust(request) || this.principal.grants.length === 0))
      return unauthenticatedError(`${name} needs a token`);
    if (!missing) return undefined;
    const granted = this.identity.grants.map((grant) => `"${grant}"`).join(', ');
    return new RumeurError(
      'FORBIDDEN',
      `${name} needs the grant ${missing[0]} on ${PERMISSION_RULES[resource].on}`,
      {
        hint: `the token ${this.identity.name} has ${granted}: name a bucket and a key or prefix within that, or use another token`,
      },
    );
  }

  perform(act: Operation, caller: Caller, args: readonly unknown[], options: Options): MaybePromise<Reply> {
    const request = { act, subject: args[0], options };
    const permissions = this.check(request, caller.service);
    this.hasPerformed = true;
    const run = (): MaybePromise<Reply> =>
      this.#countPending(act, () => act.run(caller, args, this.#scopeIdempotencyKey(options)));
    if (!this.#audit.isEnabled(AUDIT_CATEGORIES[act.access])) return run();
    return timed(run, (outcome) => {
      const event = toAuditEvent(request, permissions);
      // Only of what went well is it known that it is no secret in the wrong place.
      const logsSubject = act.access === 'admin' && outcome === 'ok' && act.args[0]?.secret !== true;
      const { grants, ttlMs, evict } = options;
      this.record(
        AUDIT_CATEGORIES[act.access],
        logsSubject ? { ...event, subject: args[0], grants, ttlMs, evict } : event,
        outcome,
        outcome === 'ok' && act.alwaysAudited,
      );
    });
  }

  /**
   * Counts an operation against `pendingRequests` until it ends, even if its client has disconnected.
   * @throws `RATE_LIMITED`
   */
  #countPending(
    { name, ignoresPendingLimit }: Operation,
    run: () => MaybePromise<Reply>,
  ): MaybePromise<Reply> {
    const { quota } = this.principal;
    if (!quota || ignoresPendingLimit) return run();
    const refusal = quota.acquire('pendingRequests', 1);
    if (refusal) throw this.refuse({ act: name }, refusal);
    const release = (): void => quota.release('pendingRequests', 1);
    let reply: MaybePromise<Reply> | undefined;
    try {
      return (reply = run());
    } finally {
      if (reply instanceof Promise) reply.then(release, release);
      else release();
    }
  }

  /** With the `idempotencyKey` of somebody else one would get his answer, or keep his write from being made. */
  #scopeIdempotencyKey(options: Options): Options {
    const id = this.callerId;
    return options.idempotencyKey === undefined || id === undefined
      ? options
      : { ...options, idempotencyKey: scopeToCaller(id, options.idempotencyKey) };
  }

  /** @returns the way to give it back. @throws `RATE_LIMITED` */
  acquire(what: QuotaResource, count = 1): () => void {
    const { quota } = this.principal;
    const refusal = quota?.acquire(what, count);
    if (refusal) throw this.refuse({ act: what === 'watches' ? 'watch' : 'connect' }, refusal);
    return () => quota?.release(what, count);
  }

  watch(begin: () => () => void, since = ''): () => void {
    const release = this.acquire('watches', 1 + Math.floor(since.length / CURSOR_CHARACTERS));
    try {
      const stop = begin();
      return () => {
        release();
        stop();
      };
    } catch (error) {
      release();
      throw error;
    }
  }

  redactError(error: RumeurError): RumeurError {
    const { code, message } = error;
    if (MALFORMED_REQUEST_CODES.includes(code)) this.principal.quota?.chargeRejection();
    if (canReadCluster(this)) return error;
    if (BUCKET_LISTING_CODES.includes(code))
      return new RumeurError(code, message, {
        hint: 'buckets lists those that you may use, with their policies',
      });
    if (HOST_ERROR_CODES.includes(code))
      return new RumeurError(code, 'this peer has a failure', {
        hint: 'ask another one; the log of this one tells more',
      });
    return error;
  }

  /** Books a refusal. @returns it */
  refuse(event: AuditEvent, refusal: RumeurError): RumeurError {
    this.principal.quota?.chargeRejection();
    this.record('refusals', event, refusal.code);
    return refusal;
  }

  record(kind: AuditCategory, event: AuditEvent, outcome = 'ok', isForced = false): void {
    this.#audit.record(
      kind,
      {
        who: this.identity.name,
        id: this.principal.id,
        from: this.address,
        ...event,
        outcome,
      },
      isForced,
    );
  }
}

/** They come from outside, at any length. */
const truncate = (text: string): string => (text.length > 128 ? `${text.slice(0, 125)}...` : text);

/** For the audit log. Of a batch: its last key, and how many it has. */
export function toAuditEvent(
  { act: { name: act }, subject }: AccessRequest,
  permissions: readonly Permission[],
): AuditEvent {
  const [, bucket, keys = SOME_KEY] = permissions.at(-1) ?? [];
  if (bucket === undefined) return { act };
  const key = keys === SOME_KEY ? undefined : truncate(typeof keys === 'string' ? keys : `${keys.prefix}*`);
  return { act, bucket: truncate(bucket), key, count: Array.isArray(subject) ? subject.length : undefined };
}
