// npm run simulate -- fuzz [-- frames seed]
import { fuzzHandshakes, fuzzLinks } from './fuzz.ts';

const [frames = 10_000_000, seed = 1] = process.argv.slice(2).map(Number);
const BATCH_SIZE = Math.min(frames, 500_000);

for (let done = 0; done < frames; done += BATCH_SIZE) {
  const tallies = {
    before: fuzzHandshakes(seed + done / BATCH_SIZE, BATCH_SIZE),
    after: fuzzLinks(seed + done / BATCH_SIZE, BATCH_SIZE),
  };
  process.stdout.write(
    `${done + BATCH_SIZE} of ${frames}, before and after authentication: ${JSON.stringify(tallies)}\n`,
  );
}
