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

/** Returns a function that selects a command of a chunk, without loading that chunk yet. */
function selectFrom<Name extends string>(importChunk: () => Promise<Record<Name, CommandModule>>) {
  return (name: Name): CommandEntry['load'] =>
    async () => {
      const commands = await importChunk();
      return { command: commands[name] };
    };
}

const loadBasic = selectFrom(() => import('./command-helpers/basic-commands.ts'));
const loadTabular = selectFrom(() => import('./command-helpers/tabular-commands.ts'));
const loadTransfer = selectFrom(() => import('./command-helpers/transfer-commands.ts'));
const loadOffline = selectFrom(() => import('./command-helpers/offline-commands.ts'));

/** All commands. Within each group, the help lists them in this order. */
export const COMMANDS = {
  start: {
    group: 'basics',
    aliases: [],
    summary: 'runs the peer in the foreground',
    load: () => import('./commands/start.ts'),
  },
  set: { group: 'basics', aliases: ['put'], load: loadBasic('set') },
  get: { group: 'basics', aliases: [], load: loadBasic('get') },
  delete: { group: 'keys', aliases: ['del', 'rm'], load: loadBasic('delete') },
  touch: {
    group: 'keys',
    aliases: [],
    summary: 'sets a new TTL on a value; without --ttl, removes its expiry',
    shortSummary: 'sets or removes the TTL of a value',
    load: loadBasic('touch'),
  },
  clear: {
    group: 'keys',
    aliases: [],
    summary: 'deletes all keys with a prefix and prints the count',
    shortSummary: 'deletes all keys with a prefix',
    load: loadBasic('clear'),
  },
  invalidate: {
    group: 'keys',
    aliases: [],
    shortSummary: 'deletes values by tag, prefix or pattern',
    load: loadBasic('invalidate'),
  },
  txn: {
    group: 'keys',
    aliases: [],
    summary: 'commits the checks and writes in a file as one transaction',
    shortSummary: 'commits the transaction in a file',
    load: loadBasic('txn'),
  },
  incr: { group: 'keys', aliases: [], load: loadBasic('incr') },
  decr: { group: 'keys', aliases: [], load: loadBasic('decr') },
  sadd: { group: 'keys', aliases: [], load: loadBasic('sadd') },
  srem: { group: 'keys', aliases: [], load: loadBasic('srem') },
  smembers: { group: 'keys', aliases: [], load: loadBasic('smembers') },
  keys: { group: 'keys', aliases: ['ls'], load: loadBasic('keys') },
  buckets: { group: 'keys', aliases: [], shortSummary: 'lists the buckets', load: loadTabular('buckets') },
  bucket: {
    group: 'keys',
    aliases: [],
    summary: 'creates, shows, updates and deletes a plain or sharded bucket',
    shortSummary: 'creates, shows, updates or deletes a bucket',
    load: loadTabular('bucket'),
  },
  doctor: {
    group: 'diagnostics',
    aliases: [],
    summary: 'checks the peer and its cluster, and prints a fix for each problem',
    shortSummary: 'finds problems, and prints a fix for each',
    load: loadTabular('doctor'),
  },
  du: {
    group: 'diagnostics',
    aliases: [],
    summary: 'sums keys and bytes by bucket and prefix, and lists the largest keys',
    shortSummary: 'shows which prefixes and keys use the space',
    load: loadTabular('du'),
  },
  clients: {
    group: 'diagnostics',
    aliases: [],
    summary: 'lists the busiest clients of all peers, and the latest calls of clear',
    shortSummary: 'shows who is calling, and who cleared keys',
    load: loadTabular('clients'),
  },
  explain: {
    group: 'diagnostics',
    aliases: [],
    shortSummary: 'shows which peer wrote a value, and when',
    load: loadBasic('explain'),
  },
  watch: {
    group: 'streams',
    aliases: [],
    summary: 'prints changes as they happen',
    load: loadBasic('watch'),
  },
  publish: {
    group: 'streams',
    aliases: [],
    shortSummary: 'sends a message to the subscribers of a topic',
    load: loadBasic('publish'),
  },
  subscribe: {
    group: 'streams',
    aliases: [],
    summary: 'prints the messages published to matching topics',
    shortSummary: 'prints the messages of matching topics',
    load: loadBasic('subscribe'),
  },
  lock: {
    group: 'streams',
    aliases: [],
    summary: 'runs a program while holding a lock',
    load: () => import('./commands/lock.ts'),
  },
  locks: { group: 'streams', aliases: [], load: loadTabular('locks') },
  forceUnlock: {
    group: 'streams',
    aliases: [],
    shortSummary: 'releases a lock for all of its holders',
    load: loadBasic('forceUnlock'),
  },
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
    load: loadTransfer('import'),
  },
  export: {
    group: 'transfer',
    aliases: [],
    summary: 'exports all values to a file',
    load: loadTransfer('export'),
  },
  restore: {
    group: 'transfer',
    aliases: [],
    summary: 'restores keys from a backup into the running cluster',
    shortSummary: 'restores keys from a backup',
    load: loadTransfer('restore'),
  },
  connector: {
    group: 'streams',
    aliases: [],
    summary: 'shows, controls and runs the connectors that replicate into other stores',
    shortSummary: 'controls replication into other stores',
    load: loadTabular('connector'),
  },
  invite: {
    group: 'cluster',
    aliases: [],
    summary: 'creates, lists and revokes invitations',
    load: loadTabular('invite'),
  },
  join: { group: 'cluster', aliases: [], load: loadBasic('join') },
  fingerprint: {
    group: 'cluster',
    aliases: [],
    summary: "prints the fingerprint of this peer's key",
    load: loadTabular('fingerprint'),
  },
  token: {
    group: 'cluster',
    aliases: [],
    summary: 'creates, lists and revokes client tokens',
    load: loadTabular('token'),
  },
  console: {
    group: 'cluster',
    aliases: [],
    summary: 'prints a link that opens the web console',
    load: loadTabular('console'),
  },
  whoami: {
    group: 'cluster',
    aliases: [],
    shortSummary: "shows the caller's token name and grants",
    load: loadTabular('whoami'),
  },
  addPeer: { group: 'basics', aliases: [], load: loadBasic('addPeer') },
  removePeer: {
    group: 'cluster',
    aliases: [],
    shortSummary: 'disconnects and blocks a peer',
    load: loadBasic('removePeer'),
  },
  decommission: {
    group: 'cluster',
    aliases: [],
    shortSummary: 'retires a peer without losing data',
    load: loadBasic('decommission'),
  },
  getPeers: {
    group: 'basics',
    aliases: ['members'],
    shortSummary: 'lists the other peers and their state',
    load: loadTabular('getPeers'),
  },
  voters: {
    group: 'cluster',
    aliases: [],
    summary: 'shows or changes the voters of a leader bucket',
    load: loadTabular('voters'),
  },
  status: {
    group: 'diagnostics',
    aliases: [],
    shortSummary: 'shows the state of the peer and its cluster',
    load: loadTabular('status'),
  },
  trace: {
    group: 'diagnostics',
    aliases: [],
    shortSummary: 'shows how a write spread',
    load: loadTabular('trace'),
  },
  wait: {
    group: 'cluster',
    aliases: [],
    summary: 'waits until the peer is in sync, or ready',
    load: loadBasic('wait'),
  },
  verify: {
    group: 'diagnostics',
    aliases: [],
    shortSummary: 'compares the data with linked peers',
    load: loadTabular('verify'),
  },
  compact: {
    group: 'diagnostics',
    aliases: [],
    summary: "reclaims disk space in a stopped peer's data directory",
    shortSummary: 'reclaims the disk space of a stopped peer',
    load: loadOffline('compact'),
  },
  reset: {
    group: 'diagnostics',
    aliases: [],
    summary: 'starts over: deletes the data and keys of stopped peers',
    shortSummary: 'starts over: deletes the data of stopped peers',
    load: loadOffline('reset'),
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
    load: loadTabular('fault'),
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
