/** The first of `length` places at which something holds that holds of all after it as well. */
export function lowerBound(length: number, predicate: (i: number) => boolean): number {
  let [low, high] = [0, length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (predicate(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}
