/** The cluster of `npm start`. It uses the ports of the sample configs, so errors must distinguish the two. */
export const DEMO_CLUSTER = 'rumeur-demo';
export const FIRST_DEMO_PORT = 3001;
export const MAX_DEMO_PEERS = 12;

export const STOP_DEMO_HINT =
  'the demo (`npm start`) is still running. Stop it with Ctrl-C in its terminal, and then start your own peers';
