/** The hints about a member that does not respond. Errors, logs, commands and the console all use them. */

/** The harmless remedies, which every hint offers first. */
const RESTART_HINT =
  'start that peer again and open its port, or run `rumeur <config> addPeer <address>` if its address has changed';

const describeRemoval = (command: string): string =>
  `${RESTART_HINT}. If it is gone for good, run \`rumeur <config> ${command}\`: a removed peer is refused if it comes back with its data`;

export const describeAbsentPeer = (id = '<id>'): string => describeRemoval(`decommission -- ${id}`);

/** For a peer that keeps a leader bucket from starting. `decommission` needs a leader in every such bucket. */
export const describeAbsentVoter = (id: string): string => describeRemoval(`removePeer --evict -- ${id}`);

/** Both ends of a refused link can print this hint, so it must not address "this peer". */
export const START_OVER_HINT =
  'to start the removed peer over, stop it and run `rumeur <its config> reset`, which deletes its data. It can then join as a new peer';
