/** The checks, in the order of the report. */
export const CHECKS = [
  'config',
  'peer',
  'network',
  'dns',
  'clocks',
  'disk',
  'certificates',
  'versions',
  'buckets',
  'voters',
  'replication',
  'limits',
  'backups',
  'connectors',
] as const;
export type CheckName = (typeof CHECKS)[number];

/** The check and the severity of each code. Scripts depend on the codes, so never rename one. */
export const CODES = {
  CONFIG_INVALID: ['config', 'error'],
  VARIABLE_UNKNOWN: ['config', 'warning'],
  SECURITY_OFF: ['config', 'warning'],
  BUCKET_MISMATCH: ['config', 'error'],
  PEER_NOT_RUNNING: ['peer', 'error'],
  PORT_UNAVAILABLE: ['peer', 'error'],
  STATUS_UNAVAILABLE: ['peer', 'error'],
  PEER_NOT_READY: ['peer', 'warning'],
  MEMORY_LOW: ['peer', 'warning'],
  EVENT_LOOP_BLOCKED: ['peer', 'warning'],
  WRITES_FAIL: ['peer', 'error'],
  PEER_UNREACHABLE: ['network', 'error'],
  LOOPBACK_ONLY: ['network', 'error'],
  INVITATION_NEEDED: ['network', 'error'],
  CLUSTER_MISMATCH: ['network', 'error'],
  PEER_REFUSED: ['network', 'error'],
  ADDRESS_UNREACHABLE: ['network', 'warning'],
  GENERATION_MISMATCH: ['network', 'error'],
  LINK_SLOW: ['network', 'warning'],
  PARTITION: ['network', 'error'],
  DNS_FAILED: ['dns', 'error'],
  CLOCK_OFFSET: ['clocks', 'error'],
  PEER_READ_ONLY: ['disk', 'error'],
  DATA_DIR_UNUSABLE: ['disk', 'error'],
  DATA_DIR_DELETED: ['disk', 'error'],
  DISK_LOW: ['disk', 'warning'],
  DISK_SLOW: ['disk', 'warning'],
  CERTIFICATE_EXPIRED: ['certificates', 'error'],
  CERTIFICATE_EXPIRING: ['certificates', 'warning'],
  JWT_KEYS_MISSING: ['certificates', 'error'],
  JWT_KEYS_STALE: ['certificates', 'warning'],
  PROTOCOL_MISMATCH: ['versions', 'error'],
  VERSIONS_DIFFER: ['versions', 'warning'],
  BUCKET_CONFLICT: ['buckets', 'error'],
  BUCKET_UNAVAILABLE: ['buckets', 'error'],
  BUCKET_PLACEMENT: ['buckets', 'warning'],
  BUCKET_MOVING: ['buckets', 'warning'],
  NO_LEADER: ['voters', 'error'],
  VOTER_MISSING: ['voters', 'warning'],
  VOTERS_UNSAFE: ['voters', 'warning'],
  TRANSACTION_STUCK: ['voters', 'error'],
  DATA_DIFFERS: ['replication', 'error'],
  PEER_BEHIND: ['replication', 'warning'],
  PEER_STALLED: ['replication', 'warning'],
  HOLDER_OUT_OF_SYNC: ['replication', 'warning'],
  MEMBER_REPLACED: ['replication', 'warning'],
  LIMIT_NEAR: ['limits', 'warning'],
  LIMIT_REACHED: ['limits', 'error'],
  CALLER_THROTTLED: ['limits', 'warning'],
  BACKUP_FAILED: ['backups', 'error'],
  BACKUP_OVERDUE: ['backups', 'error'],
  CONNECTOR_FAILING: ['connectors', 'error'],
  CONNECTOR_STOPPED: ['connectors', 'error'],
  CONNECTOR_PAUSED: ['connectors', 'warning'],
  CONNECTOR_LAGGING: ['connectors', 'warning'],
  CONNECTOR_DEAD_LETTERS: ['connectors', 'warning'],
} as const satisfies Record<string, readonly [CheckName, 'error' | 'warning']>;
export type ProblemCode = keyof typeof CODES;

export interface Finding {
  readonly check: CheckName;
  /** `skipped` means that the check could not run, or could not cover every peer. */
  readonly severity: 'error' | 'warning' | 'skipped';
  readonly code: ProblemCode | 'NOT_CHECKED';
  readonly message: string;
  /** What the operator must do. Every error and warning has one. */
  readonly fix?: string;
  /** The name or address of the peer, if the check reports each peer separately. */
  readonly peer?: string;
}

export function report(code: ProblemCode, message: string, fix: string): Finding {
  const [check, severity] = CODES[code];
  return { check, severity, code, message, fix };
}

export const skip = (check: CheckName, message: string): Finding => ({
  check,
  severity: 'skipped',
  code: 'NOT_CHECKED',
  message,
});
