import type { CommandModule } from './command.js';
import type * as BasicCommands from './command-helpers/basic-commands.js';
import type * as TabularCommands from './command-helpers/tabular-commands.js';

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

const loadBasic =
  (name: keyof typeof BasicCommands): CommandEntry['load'] =>
  async () => ({ command: (await import('./command-helpers/basic-commands.js'))[name] });
const loadTabular =
  (name: keyof typeof TabularCommands): CommandEntry['load'] =>
  async () => ({ command: (await import('./command-helpers/tabular-commands.js'))[name] });

/** All commands. Within each group, the help lists them in this order. */
export const COMMANDS = {
  start: {
    group: 'peer',
    aliases: [],
    summary: 'runs the peer in the foreground',
    load: () => import('./commands/start.js'),
  },
  set: { group: 'keys', aliases: ['put'], load: loadBasic('set') },
  get: { group: 'keys', aliases: [], load: loadBasic('get') },
  delete: { group: 'keys', aliases: ['del', 'rm'], load: loadBasic('delete') },
  touch: {
    group: 'keys',
    aliases: [],
    summary: 'sets a new TTL on a value; without --ttl, removes its expiry',
    load: loadBasic('touch'),
  },
  clear: {
    group: 'keys',
    aliases: [],
    summary: 'deletes all keys with a prefix and prints the count',
    load: loadBasic('clear'),
  },
  invalidate: { group: 'keys', aliases: [], load: loadBasic('invalidate') },
  txn: {
    group: 'keys',
    aliases: [],
    summary: 'commits the checks and writes in a file as one transaction',
    load: loadBasic('txn'),
  },
  incr: { group: 'crdts', aliases: [], load: loadBasic('incr') },
  decr: { group: 'crdts', aliases: [], load: loadBasic('decr') },
  sadd: { group: 'crdts', aliases: [], load: loadBasic('sadd') },
  srem: { group: 'crdts', aliases: [], load: loadBasic('srem') },
  smembers: { group: 'crdts', aliases: [], load: loadBasic('smembers') },
  keys: { group: 'keys', aliases: ['ls'], load: loadBasic('keys') },
  buckets: { group: 'keys', aliases: [], load: loadTabular('buckets') },
  bucket: {
    group: 'keys',
    aliases: [],
    summary: 'creates, shows, updates and deletes a plain or sharded bucket',
    load: loadTabular('bucket'),
  },
  doctor: {
    group: 'diagnostics',
    aliases: [],
    summary: 'checks the peer and its cluster, and prints a fix for each problem',
    load: () => import('./commands/doctor.js'),
  },
  explain: { group: 'diagnostics', aliases: [], load: loadBasic('explain') },
  watch: {
    group: 'streams',
    aliases: [],
    summary: 'prints changes as they happen',
    load: loadBasic('watch'),
  },
  publish: { group: 'streams', aliases: [], load: loadBasic('publish') },
  subscribe: {
    group: 'streams',
    aliases: [],
    summary: 'prints the messages published to matching topics',
    load: loadBasic('subscribe'),
  },
  lock: {
    group: 'locks',
    aliases: [],
    summary: 'runs a program while holding a lock',
    load: () => import('./commands/lock.js'),
  },
  locks: { group: 'locks', aliases: [], load: loadTabular('locks') },
  forceUnlock: { group: 'locks', aliases: [], load: loadBasic('forceUnlock') },
  backup: {
    group: 'transfer',
    aliases: [],
    summary: 'creates, verifies and lists backups',
    load: loadBasic('backup'),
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
  connector: {
    group: 'streams',
    aliases: [],
    summary: 'shows, controls and runs the connectors that replicate into other stores',
    load: () => import('./commands/connector.js'),
  },
  invite: { group: 'security', aliases: [], load: loadBasic('invite') },
  join: { group: 'security', aliases: [], load: loadBasic('join') },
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
    load: loadTabular('token'),
  },
  whoami: { group: 'security', aliases: [], load: loadTabular('whoami') },
  addPeer: { group: 'cluster', aliases: [], load: loadBasic('addPeer') },
  removePeer: { group: 'cluster', aliases: [], load: loadBasic('removePeer') },
  decommission: { group: 'cluster', aliases: [], load: loadBasic('decommission') },
  getPeers: { group: 'cluster', aliases: ['members'], load: loadTabular('getPeers') },
  voters: {
    group: 'cluster',
    aliases: [],
    summary: 'shows or changes the voters of a leader bucket',
    load: loadTabular('voters'),
  },
  status: { group: 'diagnostics', aliases: [], load: loadTabular('status') },
  trace: { group: 'diagnostics', aliases: [], load: loadTabular('trace') },
  wait: {
    group: 'cluster',
    aliases: [],
    summary: 'waits until the peers are in sync',
    load: loadBasic('wait'),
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
