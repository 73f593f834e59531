import type { CommandModule } from './command.js';

interface CommandEntry {
  readonly aliases: readonly string[];
  /** What it does; without one it does what the operation of its name does. */
  readonly summary?: string;
  /** Each command is loaded only when it is run or its help is shown: `get` must start fast. */
  readonly load: () => Promise<{ readonly command: CommandModule }>;
}

/** Every command, in the order of the help. */
export const COMMANDS = {
  start: {
    aliases: [],
    summary: 'runs the peer in the foreground',
    load: () => import('./commands/start.js'),
  },
  set: { aliases: ['put'], load: () => import('./commands/set.js') },
  get: { aliases: [], load: () => import('./commands/get.js') },
  delete: { aliases: ['del', 'rm'], load: () => import('./commands/delete.js') },
  touch: { aliases: [], load: () => import('./commands/touch.js') },
  clear: {
    aliases: [],
    summary: 'deletes all keys with a prefix, and tells how many',
    load: () => import('./commands/clear.js'),
  },
  invalidate: { aliases: [], load: () => import('./commands/invalidate.js') },
  incr: { aliases: [], load: () => import('./commands/incr.js') },
  decr: { aliases: [], load: () => import('./commands/decr.js') },
  sadd: { aliases: [], load: () => import('./commands/sadd.js') },
  srem: { aliases: [], load: () => import('./commands/srem.js') },
  smembers: { aliases: [], load: () => import('./commands/smembers.js') },
  keys: { aliases: ['ls'], load: () => import('./commands/keys.js') },
  buckets: { aliases: [], load: () => import('./commands/buckets.js') },
  explain: { aliases: [], load: () => import('./commands/explain.js') },
  watch: { aliases: [], summary: 'prints changes as they come', load: () => import('./commands/watch.js') },
  publish: { aliases: [], load: () => import('./commands/publish.js') },
  subscribe: {
    aliases: [],
    summary: 'prints what is published to topics',
    load: () => import('./commands/subscribe.js'),
  },
  lock: {
    aliases: [],
    summary: 'runs a program while it holds a lock',
    load: () => import('./commands/lock.js'),
  },
  locks: { aliases: [], load: () => import('./commands/locks.js') },
  forceUnlock: { aliases: [], load: () => import('./commands/force-unlock.js') },
  import: {
    aliases: [],
    summary: 'writes many values from a file',
    load: () => import('./commands/import.js'),
  },
  export: { aliases: [], summary: 'writes all values to a file', load: () => import('./commands/export.js') },
  invite: { aliases: [], load: () => import('./commands/invite.js') },
  join: { aliases: [], load: () => import('./commands/join.js') },
  fingerprint: {
    aliases: [],
    summary: 'prints what the key of this peer is known by',
    load: () => import('./commands/fingerprint.js'),
  },
  token: {
    aliases: [],
    summary: 'makes, lists and revokes tokens for clients',
    load: () => import('./commands/token.js'),
  },
  whoami: { aliases: [], load: () => import('./commands/whoami.js') },
  addPeer: { aliases: [], load: () => import('./commands/add-peer.js') },
  removePeer: { aliases: [], load: () => import('./commands/remove-peer.js') },
  getPeers: { aliases: ['members'], load: () => import('./commands/get-peers.js') },
  voters: {
    aliases: [],
    summary: 'shows or changes who elects the leader of a bucket',
    load: () => import('./commands/voters.js'),
  },
  status: { aliases: [], load: () => import('./commands/status.js') },
  trace: { aliases: [], load: () => import('./commands/trace.js') },
  wait: {
    aliases: [],
    summary: 'waits until the peers are in sync',
    load: () => import('./commands/wait.js'),
  },
  verify: { aliases: [], load: () => import('./commands/verify.js') },
  compact: {
    aliases: [],
    summary: 'gives free room of the data back to the disk',
    load: () => import('./commands/compact.js'),
  },
  demo: { aliases: [], summary: 'runs a cluster to play with', load: () => import('./commands/demo.js') },
  fault: { aliases: [], load: () => import('./commands/fault.js') },
  simulate: {
    aliases: [],
    summary: 'plays a cluster through in virtual time',
    load: () => import('./commands/simulate.js'),
  },
} as const satisfies Record<string, CommandEntry>;

export type CommandName = keyof typeof COMMANDS;

/** Commands that are about no peer: they take neither a config nor `--url`. */
export const STANDALONE: ReadonlySet<CommandName> = new Set(['demo', 'simulate']);

export const listCommands = (): [CommandName, CommandEntry][] =>
  Object.entries(COMMANDS) as [CommandName, CommandEntry][];

/** All names that a command answers to. */
export const COMMAND_NAMES: readonly string[] = [
  ...listCommands().flatMap(([name, { aliases }]) => [name, ...aliases]),
  'help',
];

export function resolveCommand(word: string): CommandName | undefined {
  return listCommands().find(([name, { aliases }]) => name === word || aliases.includes(word))?.[0];
}
