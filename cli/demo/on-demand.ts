/** The demos. They share one chunk, which `demo` loads when it runs one of them. */
export { runInteractiveLeaderDemo } from './interactive-leader-demo.js';
export { runPlayground } from './playground/run-playground.js';
export { runRecoveryScenario } from './recovery/scenario.js';
export { runPeersFromConfigs } from './run-peers-from-configs.js';
