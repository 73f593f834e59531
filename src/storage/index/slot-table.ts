const CHUNK_SLOTS = 2 ** 11;
/** The highest bit of a value's end offset marks a superseded write. A frame is far smaller than 2 GiB. */
const SUPERSEDED = 2 ** 31;
const VALUE_END_MASK = SUPERSEDED - 1;

// Each slot has two adjacent numbers in its chunk.
const getCheckIndex = (slot: number): number => 2 * (slot % CHUNK_SLOTS);
const getEndIndex = (slot: number): number => getCheckIndex(slot) + 1;

/**
 * Stores 8 bytes for each write in the log: its checksum, the offset at which its value ends, and whether it
 * is still current. With these, a read needs only the value from the disk, and not the header of its frame.
 *
 * The table is append-only. It is split into chunks, so that dropping a prefix frees memory.
 */
export class SlotTable {
  readonly #chunks: Uint32Array[] = [];
  #firstChunk = 0;
  #end = 0;

  /** The next slot, which is the number of writes ever added. */
  get end(): number {
    return this.#end;
  }

  /** @param valueEnd the end of the value, relative to the first value of its frame */
  push(check: number, valueEnd: number): void {
    const slot = this.#end;
    this.#end++;
    if (slot % CHUNK_SLOTS === 0) this.#chunks.push(new Uint32Array(2 * CHUNK_SLOTS));
    const chunk = this.#findChunk(slot);
    chunk[getCheckIndex(slot)] = check;
    chunk[getEndIndex(slot)] = valueEnd;
  }

  check(slot: number): number {
    return this.#findChunk(slot)[getCheckIndex(slot)] as number;
  }

  valueEnd(slot: number): number {
    return this.#readEnd(slot) & VALUE_END_MASK;
  }

  isCurrent(slot: number): boolean {
    return (this.#readEnd(slot) & SUPERSEDED) === 0;
  }

  markSuperseded(slot: number): void {
    this.#findChunk(slot)[getEndIndex(slot)] = this.#readEnd(slot) | SUPERSEDED;
  }

  /** Frees the chunks below this slot. The caller must not read them again. */
  forgetBelow(slot: number): void {
    const firstKeptChunk = Math.floor(slot / CHUNK_SLOTS);
    const freed = this.#chunks.splice(0, firstKeptChunk - this.#firstChunk);
    this.#firstChunk += freed.length;
  }

  #readEnd(slot: number): number {
    return this.#findChunk(slot)[getEndIndex(slot)] as number;
  }

  #findChunk(slot: number): Uint32Array {
    return this.#chunks[Math.floor(slot / CHUNK_SLOTS) - this.#firstChunk] as Uint32Array;
  }
}
