import type { CommandModule } from './command.ts';

/** The sections of `--help`, in order, with their headings. */
export const COMMAND_GROUPS = {
  basics: 'Basics',
  keys: 'Keys, counters, sets and buckets',
  streams: 'Changes, messages and locks',
  transfer: 'Backup, import and export',
  cluster: 'Cluster and security',
  diagnostics: 'Diagnostics, maintenance and demos',
} as const;

interface CommandEntry {
  readonly aliases: readonly string[];
  readonly group: keyof typeof COMMAND_GROUPS;
  /** One line for the help. Defaults to the summary of the operation with the same name. */
  readonly summary?: string;
  /** Replaces a summary that is too long for one line of the command overview. */
  readonly shortSummary?: string;
  /**
   * Imports the command's module. Modules are loaded on demand so that simple commands such as `get` start
   * quickly.
   */
  readonly load: () => Promise<{ readonly command: CommandModule }>;
}

/** All commands. Within each group, the help lists them in this order. */
export const COMMANDS = {
  start: {
    group: 'basics',
    aliases: [],
    summary: 'runs the peer in the foreground',
    load: () => import('./commands/start.ts'),
  },
  set: { group: 'basics', aliases: ['put'], load: () => import('./commands/set.ts') },
  get: { group: 'basics', aliases: [], load: () => import('./commands/get.ts') },
  patch: {
    group: 'keys',
    aliases: [],
    shortSummary: 'sets or removes some fields of an object',
    load: () => import('./commands/patch.ts'),
  },
  delete: { group: 'keys', aliases: ['del', 'rm'], load: () => import('./commands/delete.ts') },
  touch: {
    group: 'keys',
    aliases: [],
    summary: 'sets a new TTL on a value; --ttl never removes its expiry',
    shortSummary: 'sets or removes the TTL of a value',
    load: () => import('./commands/touch.ts'),
  },
  clear: {
    group: 'keys',
    aliases: [],
    summary: 'deletes all keys with a prefix and prints the count',
    shortSummary: 'deletes all keys with a prefix',
    load: () => import('./commands/clear.ts'),
  },
  invalidate: {
    group: 'keys',
    aliases: [],
    shortSummary: 'deletes values by tag, prefix or pattern',
    load: () => import('./commands/invalidate.ts'),
  },
  txn: {
    group: 'keys',
    aliases: [],
    summary: 'commits the checks and writes in a file as one transaction',
    shortSummary: 'commits the transaction in a file',
    load: () => import('./commands/txn.ts'),
  },
  incr: { group: 'keys', aliases: [], load: () => import('./commands/incr.ts') },
  decr: { group: 'keys', aliases: [], load: () => import('./commands/decr.ts') },
  sadd: { group: 'keys', aliases: [], load: () => import('./commands/sadd.ts') },
  srem: { group: 'keys', aliases: [], load: () => import('./commands/srem.ts') },
  smembers: { group: 'keys', aliases: [], load: () => import('./commands/smembers.ts') },
  sismember: { group: 'keys', aliases: [], load: () => import('./commands/sismember.ts') },
  scard: { group: 'keys', aliases: [], load: () => import('./commands/scard.ts') },
  count: {
    group: 'keys',
    aliases: [],
    shortSummary: 'counts the keys with a prefix or a tag',
    load: () => import('./commands/count.ts'),
  },
  keys: { group: 'keys', aliases: ['ls'], load: () => import('./commands/keys.ts') },
  buckets: {
    group: 'keys',
    aliases: [],
    shortSummary: 'lists the buckets',
    load: () => import('./commands/buckets.ts'),
  },
  bucket: {
    group: 'keys',
    aliases: [],
    summary: 'creates, shows, updates and deletes a plain or sharded bucket',
    shortSummary: 'creates, shows, updates or deletes a bucket',
    load: () => import('./commands/bucket.ts'),
  },
  doctor: {
    group: 'diagnostics',
    aliases: [],
    summary: 'checks the peer and its cluster, and prints a fix for each problem',
    shortSummary: 'finds problems, and prints a fix for each',
    load: () => import('./commands/doctor.ts'),
  },
  du: {
    group: 'diagnostics',
    aliases: [],
    summary: 'sums keys and bytes by bucket and prefix, and lists the largest keys',
    shortSummary: 'shows which prefixes and keys use the space',
    load: () => import('./commands/du.ts'),
  },
  clients: {
    group: 'diagnostics',
    aliases: [],
    summary: 'lists the busiest clients of all peers, and the latest calls of clear',
    shortSummary: 'shows who is calling, and who cleared keys',
    load: () => import('./commands/clients.ts'),
  },
  explain: {
    group: 'diagnostics',
    aliases: [],
    shortSummary: 'shows which peer wrote a value, and when',
    load: () => import('./commands/explain.ts'),
  },
  watch: {
    group: 'streams',
    aliases: [],
    summary: 'prints changes as they happen',
    load: () => import('./commands/watch.ts'),
  },
  publish: {
    group: 'streams',
    aliases: [],
    shortSummary: 'sends a message to the subscribers of a topic',
    load: () => import('./commands/publish.ts'),
  },
  subscribe: {
    group: 'streams',
    aliases: [],
    summary: 'prints the messages published to matching topics',
    shortSummary: 'prints the messages of matching topics',
    load: () => import('./commands/subscribe.ts'),
  },
  lock: {
    group: 'streams',
    aliases: [],
    summary: 'runs a program while holding a lock',
    load: () => import('./commands/lock.ts'),
  },
  locks: { group: 'streams', aliases: [], load: () => import('./commands/locks.ts') },
  forceUnlock: {
    group: 'streams',
    aliases: [],
    shortSummary: 'releases a lock for all of its holders',
    load: () => import('./commands/force-unlock.ts'),
  },
  backup: {
    group: 'transfer',
    aliases: [],
    summary: 'creates, verifies and lists backups',
    load: () => import('./commands/backup.ts'),
  },
  import: {
    group: 'transfer',
    aliases: [],
    summary: 'imports values from a file',
    load: () => import('./commands/import.ts'),
  },
  export: {
    group: 'transfer',
    aliases: [],
    summary: 'exports all values to a file',
    load: () => import('./commands/export.ts'),
  },
  restore: {
    group: 'transfer',
    aliases: [],
    summary: 'restores keys from a backup into the running cluster',
    shortSummary: 'restores keys from a backup',
    load: () => import('./commands/restore.ts'),
  },
  connector: {
    group: 'streams',
    aliases: [],
    summary: 'shows, controls and runs the connectors that replicate into other stores',
    shortSummary: 'controls replication into other stores',
    load: () => import('./commands/connector.ts'),
  },
  invite: {
    group: 'cluster',
    aliases: [],
    summary: 'creates, lists and revokes invitations',
    load: () => import('./commands/invite.ts'),
  },
  join: { group: 'cluster', aliases: [], load: () => import('./commands/join.ts') },
  fingerprint: {
    group: 'cluster',
    aliases: [],
    summary: "prints the fingerprint of this peer's key",
    load: () => import('./commands/fingerprint.ts'),
  },
  token: {
    group: 'cluster',
    aliases: [],
    summary: 'creates, lists and revokes client tokens',
    load: () => import('./commands/token.ts'),
  },
  console: {
    group: 'cluster',
    aliases: [],
    summary: 'prints a link that opens the web console',
    load: () => import('./commands/console.ts'),
  },
  whoami: {
    group: 'cluster',
    aliases: [],
    shortSummary: "shows the caller's token name and grants",
    load: () => import('./commands/whoami.ts'),
  },
  addPeer: { group: 'basics', aliases: [], load: () => import('./commands/add-peer.ts') },
  removePeer: {
    group: 'cluster',
    aliases: [],
    shortSummary: 'disconnects and blocks a peer',
    load: () => import('./commands/remove-peer.ts'),
  },
  decommission: {
    group: 'cluster',
    aliases: [],
    shortSummary: 'retires a peer without losing data',
    load: () => import('./commands/decommission.ts'),
  },
  getPeers: {
    group: 'basics',
    aliases: ['members'],
    shortSummary: 'lists the other peers and their state',
    load: () => import('./commands/get-peers.ts'),
  },
  voters: {
    group: 'cluster',
    aliases: [],
    summary: 'shows or changes the voters of a leader bucket',
    load: () => import('./commands/voters.ts'),
  },
  status: {
    group: 'diagnostics',
    aliases: [],
    shortSummary: 'shows the state of the peer and its cluster',
    load: () => import('./commands/status.ts'),
  },
  trace: {
    group: 'diagnostics',
    aliases: [],
    shortSummary: 'shows how a write spread',
    load: () => import('./commands/trace.ts'),
  },
  wait: {
    group: 'cluster',
    aliases: [],
    summary: 'waits until the peer is in sync, or ready',
    load: () => import('./commands/wait.ts'),
  },
  verify: {
    group: 'diagnostics',
    aliases: [],
    shortSummary: 'compares the data with linked peers',
    load: () => import('./commands/verify.ts'),
  },
  compact: {
    group: 'diagnostics',
    aliases: [],
    shortSummary: "removes deleted values from a peer's files",
    load: () => import('./commands/compact.ts'),
  },
  reset: {
    group: 'diagnostics',
    aliases: [],
    summary: 'starts over: deletes the data and keys of stopped peers',
    shortSummary: 'starts over: deletes the data of stopped peers',
    load: () => import('./commands/reset.ts'),
  },
  demo: {
    group: 'diagnostics',
    aliases: [],
    summary: 'runs a local demo cluster',
    load: () => import('./commands/demo.ts'),
  },
  fault: {
    group: 'diagnostics',
    aliases: [],
    shortSummary: 'injects a fault into a demo cluster',
    load: () => import('./commands/fault.ts'),
  },
  simulate: {
    group: 'diagnostics',
    aliases: [],
    summary: 'simulates a cluster in virtual time',
    load: () => import('./commands/simulate.ts'),
  },
  completion: {
    group: 'diagnostics',
    aliases: [],
    summary: 'prints a completion script for a shell',
    load: () => import('./commands/completion.ts'),
  },
} as const satisfies Record<string, CommandEntry>;

export type CommandName = keyof typeof COMMANDS;

/** Commands that do not target a peer. They take neither a config nor `--url`. */
export const STANDALONE: ReadonlySet<CommandName> = new Set(['demo', 'simulate', 'completion']);

export const listCommands = (): [CommandName, CommandEntry][] =>
  Object.entries(COMMANDS) as [CommandName, CommandEntry][];

/** All command names and aliases. */
export const COMMAND_NAMES: readonly string[] = [
  ...listCommands().flatMap(([name, { aliases }]) => [name, ...aliases]),
  'help',
];

export function resolveCommand(word: string): CommandName | undefined {
  for (const [name, { aliases }] of listCommands()) {
    if (name === word || aliases.includes(word)) return name;
  }
  return undefined;
}
