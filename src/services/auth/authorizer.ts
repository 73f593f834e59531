import { type ErrorCode, RumeurError } from '../../model/base/errors.ts';
import { scopeToCaller } from '../../model/idempotency-record-keys.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { type Access, covers, type Grant, type Keys, SOME_KEY } from '../../model/security/grant.ts';
import type { Identity } from '../../contract/schemas/lock-and-admin-replies.ts';
import type { Operation, AuthContext } from '../define-operation.ts';
import type { Options } from '../../contract/shared-options.ts';
import { canReadCluster } from './allow-all.ts';
import type { Services } from '../services.ts';
import { ANONYMOUS_CALLER, type QuotaResource } from './caller-quota.ts';
import { countItems, findEndUserRefusal, limitTimeout } from './end-user-rules.ts';
import type { AuditLog, AuditEvent, AuditCategory } from './audit-log.ts';
import type { LoginLinks } from './login-links.ts';
import type { Principal } from './principal-store.ts';
import {
  changesTrust,
  type Permission,
  PERMISSION_RULES,
  protectConnectors,
  type AccessRequest,
} from './required-permissions.ts';
import type { ThrottledCallers } from './throttled-callers.ts';

export const unauthenticatedError = (reason: string): RumeurError =>
  new RumeurError('UNAUTHENTICATED', reason, {
    hint: 'create a token with `rumeur <its config> token create` or `peer.createToken()`, then pass it to connect as `token`, or send it in the "Authorization: Bearer" header (HTTP) or as `auth: { token }` (Socket.IO)',
  });

/** Converts the result of `Principal.getEndReason`. */
export const toEndError = (reason: string | RumeurError): RumeurError =>
  typeof reason === 'string' ? unauthenticatedError(reason) : reason;

const AUDIT_CATEGORIES: Readonly<Record<Access, AuditCategory>> = {
  read: 'reads',
  write: 'writes',
  admin: 'administration',
};
/** Errors whose hints list bucket names. Callers without read access to the cluster get a generic hint. */
const BUCKET_LISTING_CODES: readonly ErrorCode[] = [
  'BUCKET_UNKNOWN',
  'UNSUPPORTED_BY_POLICY',
  'INVALID_STATE',
];
/** The messages of these errors may contain file paths or other details of the host. */
const HOST_ERROR_CODES: readonly ErrorCode[] = ['DISK_FULL', 'DISK_FAILED', 'INTERNAL'];
/**
 * Every 2,048 characters of a watch's cursor count as one additional watch against the caller's quota. The
 * peer keeps the cursor in memory, and a client could forge a very large cursor.
 */
const CURSOR_CHARACTERS = 2048;
const MAX_AUDITED_LENGTH = 128;
const ELLIPSIS = '...';

/**
 * The auth context of one client of a secure peer. It checks grants, charges the client's quota and writes
 * the audit log.
 */
export class Authorizer implements AuthContext {
  readonly authorizer = this;
  readonly principal: Principal;
  readonly address: string;
  readonly subjectGrants: readonly Grant[] | undefined;
  /**
   * Whether an operation has run in this auth context. If so, any required audit record has already been
   * written.
   */
  hasPerformed = false;
  readonly #audit: AuditLog;
  readonly #throttled: ThrottledCallers;
  readonly #loginLinks: LoginLinks;

  constructor(
    principal: Principal,
    address: string,
    audit: AuditLog,
    throttled: ThrottledCallers,
    loginLinks: LoginLinks,
  ) {
    this.principal = principal;
    this.address = address;
    this.subjectGrants =
      principal.jwt && principal.grants.filter(({ accesses }) => accesses.includes('write'));
    this.#audit = audit;
    this.#throttled = throttled;
    this.#loginLinks = loginLinks;
  }

  get identity(): Identity {
    return this.principal.identity;
  }

  get callerId(): string | undefined {
    if (!this.principal.quota) return undefined;
    return this.principal.id ?? ANONYMOUS_CALLER;
  }

  get quota(): AuthContext['quota'] {
    return this.principal.quota;
  }

  get isAnonymous(): boolean {
    return this.identity.name === null;
  }

  isAllowed(access: Access, bucket: string, keys: Keys): boolean {
    // A grant covers every definition and every shard of its bucket name.
    const name = toUserName(bucket);
    return this.principal.grants.some((grant) => covers(grant, access, name, keys));
  }

  countRequest(pending = 0): void {
    const rejection = this.principal.quota?.countOperation();
    this.#recordThrottling(pending);
    if (rejection) throw this.reject({ act: 'request' }, rejection);
  }

  #recordThrottling(pending: number): void {
    const { quota, grants, jwt } = this.principal;
    const limit = quota?.findReachedLimit(pending);
    // A stranger without grants has no calls that could be slow.
    if (limit === undefined || grants.length === 0) return;
    // All end users share one entry, so that they cannot fill the table.
    const token = jwt ? null : this.identity.name;
    this.#throttled.add(token === null ? { limit } : { limit, token });
  }

  /**
   * Checks the caller's grants. It reads no data, so a rejection does not reveal which keys exist.
   * @throws `UNAUTHENTICATED`, `FORBIDDEN`
   */
  check(request: AccessRequest, services: Pick<Services, 'consensus'>): readonly Permission[] {
    const { operation, subject, options } = request;
    const refusal = this.principal.jwt && findEndUserRefusal(operation.name, subject, options);
    if (refusal) throw this.reject(toAuditEvent(request, []), refusal);
    const permissions = PERMISSION_RULES[operation.resource]
      .permissions(request, services)
      .map(protectConnectors);
    const missing = permissions.find((permission) => !this.isAllowed(...permission));
    const rejection = this.#findRejection(request, missing);
    if (!rejection) return permissions;
    const refused = missing ? [missing] : permissions;
    throw this.reject(toAuditEvent(request, refused), rejection);
  }

  #findRejection(request: AccessRequest, missing: Permission | undefined): RumeurError | undefined {
    const { name, resource } = request.operation;
    const endReason = this.principal.getEndReason?.();
    if (endReason !== undefined) return toEndError(endReason);
    if (this.isAnonymous) {
      const hasNoGrants = this.principal.grants.length === 0;
      const needsToken = missing !== undefined || hasNoGrants || changesTrust(request);
      if (needsToken) return unauthenticatedError(`the operation "${name}" requires a token`);
    }
    if (!missing) return undefined;
    const [missingAccess] = missing;
    const granted = this.identity.grants.map((grant) => `"${grant}"`).join(', ');
    return new RumeurError(
      'FORBIDDEN',
      `the operation "${name}" requires the "${missingAccess}" grant on ${PERMISSION_RULES[resource].on}`,
      {
        hint: `the token ${this.identity.name} has ${granted}; specify a bucket and a key or prefix within these grants, or use another token`,
      },
    );
  }

  /** Charges and checks a call that is about to run. @throws the errors of `check` */
  authorize(
    request: AccessRequest,
    args: readonly unknown[],
    services: Pick<Services, 'consensus'>,
  ): readonly Permission[] {
    const { operation } = request;
    const { jwt, quota } = this.principal;
    // `countRequest` has charged the first item.
    if (jwt) quota?.chargeOperations(countItems(operation.name, args) - 1);
    const permissions = this.check(request, services);
    this.hasPerformed = true;
    return permissions;
  }

  isAudited({ access }: Operation): boolean {
    return this.#audit.isEnabled(AUDIT_CATEGORIES[access]);
  }

  auditCall(
    request: AccessRequest & { operation: Operation },
    permissions: readonly Permission[],
    outcome: string,
  ): void {
    const { operation, subject, options } = request;
    let event = toAuditEvent(request, permissions);
    const hasSucceeded = outcome === 'ok';
    // In a failed call, the argument may be a secret that was pasted by mistake.
    const mayBeSecret = !hasSucceeded || operation.args[0]?.secret;
    if (operation.access === 'admin' && !mayBeSecret) {
      const { grants, ttlMs, evict, dryRun } = options;
      event = { ...event, subject, grants, ttlMs, evict, dryRun };
    }
    const isForced = hasSucceeded && operation.alwaysAudited;
    this.record(AUDIT_CATEGORIES[operation.access], event, outcome, isForced);
  }

  /** Returns the options with which an authorized call runs. */
  restrictOptions(options: Options): Options {
    return this.#scopeIdempotencyKey(this.principal.jwt ? limitTimeout(options) : options);
  }

  /**
   * Scopes the idempotency key to the caller. Otherwise a client could reuse another client's idempotency
   * key, and thereby read that client's result or suppress that client's write.
   */
  #scopeIdempotencyKey(options: Options): Options {
    const id = this.callerId;
    if (options.idempotencyKey === undefined || id === undefined) return options;
    return { ...options, idempotencyKey: scopeToCaller(id, options.idempotencyKey) };
  }

  /**
   * Reserves quota.
   * @returns a function that releases it
   * @throws `RATE_LIMITED`
   */
  acquire(resource: QuotaResource, count = 1): () => void {
    const { quota } = this.principal;
    const rejection = quota?.acquire(resource, count);
    const act = resource === 'watches' ? 'watch' : 'connect';
    if (rejection) throw this.reject({ act }, rejection);
    return () => quota?.release(resource, count);
  }

  watch(startWatch: () => () => void, since = ''): () => void {
    const release = this.acquire('watches', 1 + Math.floor(since.length / CURSOR_CHARACTERS));
    try {
      const stop = startWatch();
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
    // A correct client rarely sends a malformed request, so each one counts against its rate limit.
    if (code === 'ARGUMENT_INVALID') this.principal.quota?.chargeRejection();
    if (canReadCluster(this)) return error;
    if (BUCKET_LISTING_CODES.includes(code)) {
      return new RumeurError(code, message, {
        hint: this.principal.jwt
          ? 'the `whoami` operation lists the buckets of your grants'
          : 'the `buckets` operation lists the buckets that you may use, with their policies',
      });
    }
    if (code === 'BUCKET_UNAVAILABLE') return new RumeurError(code, message, { hint: 'retry later' });
    if (HOST_ERROR_CODES.includes(code)) {
      return new RumeurError(code, 'this peer failed to process the request', {
        hint: 'try another peer; the log of this peer has the details',
      });
    }
    return error;
  }

  /** Creates a link that logs a browser in as this caller. An anonymous caller has no login to share. */
  createLoginLink(): ReturnType<LoginLinks['create']> | undefined {
    if (this.isAnonymous) return undefined;
    this.record('logins', { act: 'createLoginLink' });
    return this.#loginLinks.create(this.principal);
  }

  /** Charges a rejection to the quota, audits it, and returns the error. */
  reject(event: AuditEvent, rejection: RumeurError): RumeurError {
    this.principal.quota?.chargeRejection();
    this.record('refusals', event, rejection.code);
    return rejection;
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

/** Shortens a bucket name or key for the audit log. Both come from clients and may have any length. */
function truncate(text: string): string {
  if (text.length <= MAX_AUDITED_LENGTH) return text;
  return text.slice(0, MAX_AUDITED_LENGTH - ELLIPSIS.length) + ELLIPSIS;
}

function describeKeys(keys: Keys): string | undefined {
  if (keys === SOME_KEY) return undefined;
  if (typeof keys === 'string') return truncate(keys);
  return truncate(`${keys.prefix}*`);
}

/**
 * Builds the audit event of a request. For a batch, the event records the last key and the number of keys.
 */
export function toAuditEvent(
  { operation, subject }: AccessRequest,
  permissions: readonly Permission[],
): AuditEvent {
  const act = operation.name;
  const lastPermission = permissions.at(-1);
  if (!lastPermission) return { act };
  const [, bucket, keys] = lastPermission;
  const count = Array.isArray(subject) ? subject.length : undefined;
  return { act, bucket: truncate(bucket), key: describeKeys(keys), count };
}
