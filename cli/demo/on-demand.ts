/** The demos. They share one chunk, which `demo` loads when it runs one of them. */
export { runInteractiveLeaderDemo } from './interactive-leader-demo.ts';
export { runPlayground } from './playground/run-playground.ts';
export { runRecoveryScenario } from './recovery/scenario.ts';
export { runPeersFromConfigs } from './run-peers-from-configs.ts';
