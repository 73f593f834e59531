import { RumeurError } from '../../model/base/errors.js';
import { readElements, readText, S3Client, type S3Options } from './s3-client.js';
import type { Target } from './target.js';

/** The smallest part that S3 accepts. An upload has at most 10,000 parts, which is 48 GiB. */
export const PART_BYTES = 5 * 2 ** 20;
/** Limits a listing to a million keys. */
const MAX_PAGES = 1000;

/** Stores files under an S3 prefix. It transfers one part at a time, and retries each part separately. */
export class S3Target implements Target {
  readonly #client: S3Client;
  readonly #bucket: string;
  /** Empty, or ends with a slash. */
  readonly #prefix: string;

  /** @throws RumeurError `ARGUMENT_INVALID` for an invalid URL; the errors of the `S3Client` constructor */
  constructor(url: string, options: S3Options = {}) {
    const [bucket = '', ...folders] = url.slice('s3://'.length).split('/');
    if (!/^\w[\w.-]+$/.test(bucket) || folders.some((folder) => folder === '.' || folder === '..'))
      throw new RumeurError('ARGUMENT_INVALID', 'an S3 location must have the form s3://bucket/prefix', {
        hint: 'pass the endpoint in AWS_ENDPOINT_URL, and the credentials in the other AWS_* variables',
      });
    this.#client = new S3Client(bucket, options);
    this.#bucket = bucket;
    this.#prefix = [...folders.filter(Boolean), ''].join('/');
  }

  locate(name: string): string {
    return `s3://${this.#bucket}/${this.#prefix}${name}`;
  }

  async list(): ReturnType<Target['list']> {
    const markers = { 'continuation-token': 'NextContinuationToken' };
    const objects = await this.#listAll('Contents', { 'list-type': '2', delimiter: '/' }, markers);
    return objects.map(({ name, xml }) => ({ name, size: Number(readText(xml, 'Size')) }));
  }

  /** Reads by ranges, so that a slow reader holds no connection open. */
  async *read(name: string): AsyncGenerator<Uint8Array> {
    let condition = {};
    for (let offset = 0, size = 1; offset < size;) {
      const { headers, body } = await this.#client.send('GET', this.#prefix + name, {
        headers: { ...condition, range: `bytes=${offset}-${offset + PART_BYTES - 1}` },
      });
      if (body.length === 0) return;
      const etag = headers.get('etag');
      if (etag !== null) condition = { 'if-match': etag };
      size = Number(headers.get('content-range')?.split('/')[1] ?? 0);
      offset += body.length;
      yield body;
    }
  }

  async write(name: string, bytes: AsyncIterable<Uint8Array>): Promise<void> {
    const key = this.#prefix + name;
    let uploadId: string | undefined;
    const parts: string[] = [];
    try {
      for await (const body of splitIntoParts(bytes)) {
        if (uploadId === undefined && body.length < PART_BYTES) {
          await this.#client.send('PUT', key, { body });
          return;
        }
        if (body.length === 0) break;
        uploadId ??= await this.#startUpload(key);
        const partNumber = String(parts.length + 1);
        const { headers } = await this.#client.send('PUT', key, { query: { partNumber, uploadId }, body });
        parts.push(`<Part><PartNumber>${partNumber}</PartNumber><ETag>${headers.get('etag')}</ETag></Part>`);
      }
      const body = `<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`;
      await this.#client.send('POST', key, { query: { uploadId: uploadId ?? '' }, body });
    } catch (error) {
      // The caller needs the first error. If the abort fails too, `listPartial` still finds the upload.
      if (uploadId !== undefined) await this.#abortUpload(key, uploadId).catch(() => undefined);
      throw error;
    }
  }

  async remove(name: string): Promise<void> {
    await this.#client.send('DELETE', this.#prefix + name);
  }

  async listPartial(): ReturnType<Target['listPartial']> {
    const markers = { 'key-marker': 'NextKeyMarker', 'upload-id-marker': 'NextUploadIdMarker' };
    return (await this.#listAll('Upload', { uploads: '' }, markers)).map(({ name, xml }) => ({
      name,
      remove: () => this.#abortUpload(this.#prefix + name, readText(xml, 'UploadId')),
    }));
  }

  async #startUpload(key: string): Promise<string> {
    const { body } = await this.#client.send('POST', key, { query: { uploads: '' } });
    return readText(body.toString(), 'UploadId');
  }

  async #abortUpload(key: string, uploadId: string): Promise<void> {
    await this.#client.send('DELETE', key, { query: { uploadId } });
  }

  /**
   * Returns the elements of all pages of a listing whose keys are directly under the prefix.
   * @param markers maps each parameter that selects the next page to the element that has its value
   */
  async #listAll(
    element: string,
    parameters: Readonly<Record<string, string>>,
    markers: Readonly<Record<string, string>>,
  ): Promise<{ name: string; xml: string }[]> {
    const query: Record<string, string> = { ...parameters, prefix: this.#prefix };
    const found = [];
    for (let pages = 0; pages < MAX_PAGES; pages++) {
      const page = (await this.#client.send('GET', '', { query })).body.toString();
      // Another kind of server must not look like a bucket without backups.
      if (!/<List\w+Result/.test(page)) break;
      for (const xml of readElements(page, element)) {
        const name = readText(xml, 'Key').slice(this.#prefix.length);
        if (!name.includes('/')) found.push({ name, xml });
      }
      if (readText(page, 'IsTruncated') !== 'true') return found;
      for (const [parameter, next] of Object.entries(markers)) query[parameter] = readText(page, next);
    }
    const message = `the listing of ${this.locate('')} is invalid or too long`;
    const hint = 'check that AWS_ENDPOINT_URL names an S3 server, and use a prefix that holds only backups';
    throw new RumeurError('BACKUP_TARGET_FAILED', message, { hint });
  }
}

/** Yields full parts, and then the remainder, which may be empty. Each part overwrites the previous one. */
async function* splitIntoParts(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer<ArrayBuffer>> {
  const part = Buffer.alloc(PART_BYTES);
  let size = 0;
  for await (const chunk of bytes) {
    for (let offset = 0; offset < chunk.length;) {
      const piece = chunk.subarray(offset, offset + PART_BYTES - size);
      part.set(piece, size);
      offset += piece.length;
      size = (size + piece.length) % PART_BYTES;
      if (size === 0) yield part;
    }
  }
  yield part.subarray(0, size);
}
