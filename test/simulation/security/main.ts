// npm run simulate -- fuzz [-- frames seed]
import { fuzzHandshakes, fuzzLinks } from './fuzz.js';

const [frames = 10_000_000, seed = 1] = process.argv.slice(2).map(Number);
const AT_ONCE = Math.min(frames, 500_000);

for (let done = 0; done < frames; done += AT_ONCE) {
  const tallies = {
    before: fuzzHandshakes(seed + done / AT_ONCE, AT_ONCE),
    after: fuzzLinks(seed + done / AT_ONCE, AT_ONCE),
  };
  process.stdout.write(
    `${done + AT_ONCE} of ${frames}, before the proof and after: ${JSON.stringify(tallies)}\n`,
  );
}
