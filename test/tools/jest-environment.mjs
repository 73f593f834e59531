import { relative } from 'node:path';
import { TestEnvironment } from 'jest-environment-node';

export default class extends TestEnvironment {
  /** Set once the test file has taken a seed from seeds.ts. */
  #replayCommand;

  constructor(config, context) {
    super(config, context);
    const path = relative(config.projectConfig.rootDir, context.testPath);
    const script = process.env.RUMEUR_TEST === 'long' ? 'test:long' : 'jest';
    this.global.reportSeed = (seed) => {
      this.#replayCommand = `RUMEUR_SEED=${seed} npm run ${script} -- ${path}`;
    };
  }

  handleTestEvent({ name, test }) {
    if (name !== 'test_done' || test.errors.length === 0 || !this.#replayCommand) return;
    const message = `Repeat the random choices with: ${this.#replayCommand}`;
    test.errors.push({ message, stack: message });
  }
}
