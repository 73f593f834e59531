/** The hints about a member that does not respond. Errors, logs, commands and the console all use them. */

/** The harmless remedies, which every hint offers first. */
const RESTART_HINT =
  'start that peer again and open its port, or run `rumeur <config> addPeer <address>` if it has moved';

const describeRemoval = (command: string, condition = ''): string =>
  `${RESTART_HINT}. If it is gone for good${condition}, run \`rumeur <config> ${command}\`: it cannot return with its data`;

/** For a peer that reaches no other peer. It cannot know whether the others are gone, so it offers no removal. */
export const OFFLINE_HINT =
  'check the network, and that the other peers are running. This peer reconnects by itself. docs/guides/monitoring.md#a-peer-is-offline has further steps';

export const describeAbsentPeer = (id = '<id>'): string =>
  describeRemoval(`decommission -- ${id}`, ' and most other peers are up');

/** For a peer that keeps a leader bucket from starting. `decommission` needs a leader in every such bucket. */
export const describeAbsentVoter = (id: string): string => describeRemoval(`removePeer --evict -- ${id}`);

/** For the peer that was removed. */
export const START_OVER_HINT =
  'to start this peer over, stop it and run `rumeur <config> reset --accept-data-loss`, which deletes its data. It can then join as a new peer';

/** For a peer that refuses the removed one. */
export const OTHER_START_OVER_HINT =
  'the removed peer can join again after a reset, which deletes its data. Its own log has the command';
