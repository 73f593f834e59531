/** What a command needs only if it loads a config. These modules share one chunk. */
export { EnvironmentOverrides } from '../src/config/environment.ts';
export { configFromEnv, loadConfig } from '../src/config/load-config.ts';
