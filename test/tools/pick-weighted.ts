/** Picks an item with a probability proportional to its weight. It draws exactly one random number. */
export function pickWeighted<T extends { readonly weight: number }>(
  items: readonly T[],
  random: { float(): number },
): T | undefined {
  const totalWeight = items.reduce((sum, { weight }) => sum + weight, 0);
  let remaining = random.float() * totalWeight;
  for (const item of items) {
    remaining -= item.weight;
    if (remaining < 0) return item;
  }
  return items[0];
}
