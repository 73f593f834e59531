/** What an operator can say that a copied data directory is. See docs/guides/replace-peer.md. */
export const COPY_ANSWERS = ['moved', 'restored'] as const;
export type CopyAnswer = (typeof COPY_ANSWERS)[number];

/** What decides whether a peer may open a copied data directory. */
export interface CopyRule {
  /** What the directory is, if it turns out to be a copy. */
  readonly ifCopied?: CopyAnswer | undefined;
  /** Whether the config has the address of any peer. Default `false`. */
  readonly namesPeers?: boolean;
}

export const COPY_HINT = `nothing was changed. Say what the copy is:
  moved (it is current, and the original never runs again): \`rumeur <config> start --if-copied moved\`
  restored (it may be old, and rejoins its cluster as a new peer): \`rumeur <config> start --if-copied restored\`
  A test cluster is neither. At a peer of the original cluster, run \`rumeur <its config> backup create test.backup\`. Give each test peer a new config and an empty data directory, and run \`rumeur <its config> start --restore-from test.backup --generation test\`.
  If nothing was copied, the file system changes its inode numbers at each mount, as sshfs does. Keep the answer "moved" in the config there.
  In a container, set RUMEUR_IF_COPIED. In an application, set "ifCopied" in the config. See docs/guides/replace-peer.md`;
