import type { StreamItem } from '../../contract/invoker.ts';
import { JsonText } from '../../contract/value-codec.ts';

/**
 * The size at which an event is full, in characters. A browser sees progress only between two events, so even a
 * slow link must deliver one before the client takes the silence for a frozen peer. A larger item gets an event of
 * its own.
 */
const MAX_EVENT_CHARACTERS = 2 ** 13;

/** An `ItemGroup`, with its items as JSON. */
interface Group {
  readonly ids: readonly string[];
  readonly texts: string[];
}

/** An item that further streams may still receive. */
interface OpenItem {
  readonly source: object;
  readonly text: string;
  readonly ids: string[];
}

const hasSameIds = (a: readonly string[], b: readonly string[]): boolean =>
  a.length === b.length && a.every((id, i) => id === b[i]);

const formatGroup = ({ ids, texts }: Group): string =>
  `{"ids":${JSON.stringify(ids)},"items":[${texts.join()}]}`;

/**
 * Combines the stream items that one client receives in one tick, in their order. An item for several streams is
 * encoded and sent once. Call `flush` before sending anything that must not overtake the items.
 */
export class ItemQueue {
  readonly #emit: (groups: JsonText) => void;
  #groups: Group[] = [];
  #characters = 0;
  #open: OpenItem | undefined;

  /** @param emit receives the argument of an `ITEMS_EVENT` */
  constructor(emit: (groups: JsonText) => void) {
    this.#emit = emit;
  }

  /**
   * @param source consecutive calls with the same object share one item
   * @throws if the item cannot be serialized, which affects no other item
   */
  add<S extends object>(id: string, source: S, format: (source: S) => StreamItem): void {
    if (this.#open?.source === source) {
      this.#open.ids.push(id);
      return;
    }
    const text = JSON.stringify(format(source));
    if (this.#open) this.#closeItem(this.#open);
    else queueMicrotask(() => this.flush());
    this.#open = { source, text, ids: [id] };
  }

  #closeItem({ text, ids }: OpenItem): void {
    this.#open = undefined;
    if (this.#characters + text.length > MAX_EVENT_CHARACTERS) this.#emitGroups();
    this.#characters += text.length;
    const last = this.#groups.at(-1);
    if (last && hasSameIds(last.ids, ids)) {
      last.texts.push(text);
      return;
    }
    this.#groups.push({ ids, texts: [text] });
    for (const id of ids) this.#characters += id.length;
  }

  flush(): void {
    if (this.#open) this.#closeItem(this.#open);
    this.#emitGroups();
  }

  #emitGroups(): void {
    if (this.#groups.length === 0) return;
    const text = `[${this.#groups.map(formatGroup).join()}]`;
    this.#groups = [];
    this.#characters = 0;
    this.#emit(new JsonText(text));
  }
}
