/**
 * Removes each step that a failure does not need. The last step stays, because the failure appeared in it.
 * Real peers do not repeat their timing, so the result may keep unnecessary steps.
 */
export async function shorten<Step>(
  steps: readonly Step[],
  stillFails: (steps: Step[]) => Promise<boolean>,
): Promise<Step[]> {
  // Most failures need only one step.
  const last = steps.slice(-1);
  if (steps.length > 2 && (await stillFails(last))) return last;
  let shortest = [...steps];
  for (const step of steps.slice(0, -1)) {
    const candidate = shortest.filter((other) => other !== step);
    if (await stillFails(candidate)) shortest = candidate;
  }
  return shortest;
}
