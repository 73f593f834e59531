import type { CommandModule } from './command.js';

/** The sections of `--help`, in order, with their headings. */
export const COMMAND_GROUPS = {
  peer: 'Run a peer',
  keys: 'Keys and values',
  crdts: 'Counters and sets',
  streams: 'Changes and messages',
  locks: 'Locks',
  transfer: 'Backup, import and export',
  cluster: 'Cluster',
  security: 'Security',
  diagnostics: 'Diagnostics and maintenance',
  demos: 'Demos and simulation',
} as const;

interface CommandEntry {
  readonly aliases: readonly string[];
  readonly group: keyof typeof COMMAND_GROUPS;
  /** One line for the help. Defaults to the summary of the operation with the same name. */
  readonly summary?: string;
  /**
   * Imports the command's module. Modules are loaded on demand so that simple commands such as `get` start
   * quickly.
   */
  readonly load: () => Promise<{ readonly command: CommandModule }>;
}

/** All commands. Within each group, the help lists them in this order. */
export const COMMANDS = {
  start: {
    group: 'peer',
    aliases: [],
    summary: 'runs the peer in the foreground',
    load: () => import('./commands/start.js'),
  },
  set: { group: 'keys', aliases: ['put'], load: () => import('./commands/set.js') },
  get: { group: 'keys', aliases: [], load: () => import('./commands/get.js') },
  delete: { group: 'keys', aliases: ['del', 'rm'], load: () => import('./commands/delete.js') },
  touch: {
    group: 'keys',
    aliases: [],
    summary: 'sets a new TTL on a value; without --ttl, removes its expiry',
    load: () => import('./commands/touch.js'),
  },
  clear: {
    group: 'keys',
    aliases: [],
    summary: 'deletes all keys with a prefix and prints the count',
    load: () => import('./commands/clear.js'),
  },
  invalidate: { group: 'keys', aliases: [], load: () => import('./commands/invalidate.js') },
  incr: { group: 'crdts', aliases: [], load: () => import('./commands/incr.js') },
  decr: { group: 'crdts', aliases: [], load: () => import('./commands/decr.js') },
  sadd: { group: 'crdts', aliases: [], load: () => import('./commands/sadd.js') },
  srem: { group: 'crdts', aliases: [], load: () => import('./commands/srem.js') },
  smembers: { group: 'crdts', aliases: [], load: () => import('./commands/smembers.js') },
  keys: { group: 'keys', aliases: ['ls'], load: () => import('./commands/keys.js') },
  buckets: { group: 'keys', aliases: [], load: () => import('./commands/buckets.js') },
  doctor: {
    group: 'diagnostics',
    aliases: [],
    summary: 'checks the peer and its cluster, and prints a fix for each problem',
    load: () => import('./commands/doctor.js'),
  },
  explain: { group: 'diagnostics', aliases: [], load: () => import('./commands/explain.js') },
  watch: {
    group: 'streams',
    aliases: [],
    summary: 'prints changes as they happen',
    load: () => import('./commands/watch.js'),
  },
  publish: { group: 'streams', aliases: [], load: () => import('./commands/publish.js') },
  subscribe: {
    group: 'streams',
    aliases: [],
    summary: 'prints the messages published to matching topics',
    load: () => import('./commands/subscribe.js'),
  },
  lock: {
    group: 'locks',
    aliases: [],
    summary: 'runs a program while holding a lock',
    load: () => import('./commands/lock.js'),
  },
  locks: { group: 'locks', aliases: [], load: () => import('./commands/locks.js') },
  forceUnlock: { group: 'locks', aliases: [], load: () => import('./commands/force-unlock.js') },
  backup: {
    group: 'transfer',
    aliases: [],
    summary: 'creates, verifies and lists backups',
    load: () => import('./commands/backup.js'),
  },
  import: {
    group: 'transfer',
    aliases: [],
    summary: 'imports values from a file',
    load: () => import('./commands/import.js'),
  },
  export: {
    group: 'transfer',
    aliases: [],
    summary: 'exports all values to a file',
    load: () => import('./commands/export.js'),
  },
  restore: {
    group: 'transfer',
    aliases: [],
    summary: 'restores keys from a backup into the running cluster',
    load: () => import('./commands/restore.js'),
  },
  invite: { group: 'security', aliases: [], load: () => import('./commands/invite.js') },
  join: { group: 'security', aliases: [], load: () => import('./commands/join.js') },
  fingerprint: {
    group: 'security',
    aliases: [],
    summary: "prints the fingerprint of this peer's key",
    load: () => import('./commands/fingerprint.js'),
  },
  token: {
    group: 'security',
    aliases: [],
    summary: 'creates, lists and revokes client tokens',
    load: () => import('./commands/token.js'),
  },
  whoami: { group: 'security', aliases: [], load: () => import('./commands/whoami.js') },
  addPeer: { group: 'cluster', aliases: [], load: () => import('./commands/add-peer.js') },
  removePeer: { group: 'cluster', aliases: [], load: () => import('./commands/remove-peer.js') },
  decommission: { group: 'cluster', aliases: [], load: () => import('./commands/decommission.js') },
  getPeers: { group: 'cluster', aliases: ['members'], load: () => import('./commands/get-peers.js') },
  voters: {
    group: 'cluster',
    aliases: [],
    summary: 'shows or changes the voters of a leader bucket',
    load: () => import('./commands/voters.js'),
  },
  status: { group: 'diagnostics', aliases: [], load: () => import('./commands/status.js') },
  trace: { group: 'diagnostics', aliases: [], load: () => import('./commands/trace.js') },
  wait: {
    group: 'cluster',
    aliases: [],
    summary: 'waits until the peers are in sync',
    load: () => import('./commands/wait.js'),
  },
  verify: { group: 'diagnostics', aliases: [], load: () => import('./commands/verify.js') },
  compact: {
    group: 'diagnostics',
    aliases: [],
    summary: "reclaims disk space in a stopped peer's data directory",
    load: () => import('./commands/compact.js'),
  },
  demo: {
    group: 'demos',
    aliases: [],
    summary: 'runs a local demo cluster',
    load: () => import('./commands/demo.js'),
  },
  fault: { group: 'demos', aliases: [], load: () => import('./commands/fault.js') },
  simulate: {
    group: 'demos',
    aliases: [],
    summary: 'simulates a cluster in virtual time',
    load: () => import('./commands/simulate.js'),
  },
} as const satisfies Record<string, CommandEntry>;

export type CommandName = keyof typeof COMMANDS;

/** Commands that do not target a peer. They take neither a config nor `--url`. */
export const STANDALONE: ReadonlySet<CommandName> = new Set(['demo', 'simulate']);

export const listCommands = (): [CommandName, CommandEntry][] =>
  Object.entries(COMMANDS) as [CommandName, CommandEntry][];

/** All command names and aliases. */
export const COMMAND_NAMES: readonly string[] = [
  ...listCommands().flatMap(([name, { aliases }]) => [name, ...aliases]),
  'help',
];

export function resolveCommand(word: string): CommandName | undefined {
  return listCommands().find(([name, { aliases }]) => name === word || aliases.includes(word))?.[0];
}
