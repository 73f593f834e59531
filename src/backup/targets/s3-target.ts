import { createHash } from 'node:crypto';
import type { CompletedPart, S3 } from '@aws-sdk/client-s3';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { createS3Client } from './s3-client.ts';
import { isRefusal, NOT_S3_HINT, toCredentialsError, toS3Error } from './s3-errors.ts';
import type { StoredFile, Target } from './target.ts';

/** The smallest part that S3 accepts. An upload has at most 10,000 parts, which is 48 GiB. */
export const PART_BYTES = 5 * 2 ** 20;
/** Limits a listing to a million keys. */
const MAX_PAGES = 1000;
/** How long the cleanup after a cancellation may delay the exit of the process. */
const MAX_CLEANUP_MS = 2000;

interface S3Options {
  /** Cancels the current request and later ones. The target still aborts its upload, and removes files. */
  readonly signal?: AbortSignal | undefined;
  /** The time limit of one attempt, in milliseconds. Default: 60,000. */
  readonly timeoutMs?: number;
}

interface Upload {
  readonly name: string;
  readonly id: string | undefined;
}

type SendRequest<Reply> = (options: { abortSignal?: AbortSignal }) => Promise<Reply>;

/** Stores files under an S3 prefix. It transfers one part at a time, and the SDK retries each separately. */
export class S3Target implements Target {
  readonly #client: S3;
  readonly #bucket: string;
  /** Empty, or ends with a slash. */
  readonly #prefix: string;
  readonly #signal: AbortSignal | undefined;

  private constructor(client: S3, bucket: string, prefix: string, signal: AbortSignal | undefined) {
    this.#client = client;
    this.#bucket = bucket;
    this.#prefix = prefix;
    this.#signal = signal;
  }

  /** @throws RumeurError `ARGUMENT_INVALID` for an invalid URL; the errors of `createS3Client` */
  static async open(url: string, { signal, timeoutMs }: S3Options = {}): Promise<S3Target> {
    const [bucket = '', ...folders] = url.slice('s3://'.length).split('/');
    const isBucketName = /^\w[\w.-]+$/.test(bucket);
    const hasDotSegment = folders.includes('.') || folders.includes('..');
    if (!isBucketName || hasDotSegment) {
      throw invalidArgument(
        'an S3 location must have the form s3://bucket/prefix',
        'pass the endpoint in AWS_ENDPOINT_URL, and the credentials in the other AWS_* variables',
      );
    }
    const namedFolders = folders.filter((folder) => folder !== '');
    const prefix = namedFolders.map((folder) => `${folder}/`).join('');
    return new S3Target(await createS3Client(timeoutMs), bucket, prefix, signal);
  }

  locate(name: string): string {
    return `s3://${this.#bucket}/${this.#prefix}${name}`;
  }

  async list(): Promise<StoredFile[]> {
    const files: StoredFile[] = [];
    let position = {};
    for (let pages = 0; pages < MAX_PAGES; pages++) {
      const input = { Bucket: this.#bucket, Prefix: this.#prefix, Delimiter: '/', ...position };
      const page = await this.#send('list', '', (options) => this.#client.listObjectsV2(input, options));
      for (const { Key = '', Size = 0, LastModified } of page.Contents ?? []) {
        const name = Key.slice(this.#prefix.length);
        if (!name.includes('/')) files.push({ name, size: Size, storedAt: LastModified?.getTime() ?? 0 });
      }
      if (page.IsTruncated !== true) return files;
      position = { ContinuationToken: page.NextContinuationToken };
    }
    throw this.#createLongListingError();
  }

  /** Reads by ranges, so that a slow reader holds no connection open. */
  async *read(name: string): AsyncGenerator<Uint8Array> {
    let etag: string | undefined;
    let offset = 0;
    for (;;) {
      const range = await this.#readRange(name, offset, etag);
      if (range.bytes.length === 0) return;
      etag = range.etag;
      offset += range.bytes.length;
      yield range.bytes;
      if (offset >= range.objectSize) return;
    }
  }

  async write(name: string, bytes: AsyncIterable<Uint8Array>): Promise<void> {
    const parts: CompletedPart[] = [];
    let upload: Upload | undefined;
    let firstChecksum: string | undefined;
    try {
      for await (const body of splitIntoParts(bytes)) {
        // A bucket with Object Lock refuses an upload without a checksum.
        const content = { ...this.#address(name), Body: body, ContentMD5: computeChecksum(body) };
        const isOnlyPart = !upload && body.length < PART_BYTES;
        if (isOnlyPart) {
          const { ETag } = await this.#send('write', name, (options) =>
            this.#client.putObject(content, options),
          );
          if (ETag === undefined) throw this.#createUnconfirmedError(name);
          return;
        }
        // The last part is empty if the size of the backup is a multiple of `PART_BYTES`.
        if (body.length === 0) break;
        upload ??= await this.#startUpload(name);
        firstChecksum ??= content.ContentMD5;
        const part = { ...content, UploadId: upload.id, PartNumber: parts.length + 1 };
        const { ETag } = await this.#send('write', name, (options) => this.#client.uploadPart(part, options));
        parts.push({ ETag, PartNumber: part.PartNumber });
      }
      if (upload) await this.#completeUpload(upload, parts, firstChecksum);
    } catch (error) {
      // The caller needs the first error. If the abort fails too, `listPartial` still finds the upload.
      if (upload) await this.#abortUpload(upload).catch(() => undefined);
      throw error;
    }
  }

  async remove(name: string): Promise<void> {
    await this.#cleanUp('remove', name, async (options) => {
      const address = this.#address(name);
      // A bucket with versioning frees an object only if the delete names its version.
      try {
        const { VersionId } = await this.#client.headObject(address, options);
        await this.#client.deleteObject({ ...address, VersionId }, options);
      } catch (thrown) {
        if (!isRefusal(thrown)) throw thrown;
        // Object Lock or a policy protects the version, so a delete marker can only hide it.
        await this.#client.deleteObject(address, options);
      }
    });
  }

  async listPartial(): ReturnType<Target['listPartial']> {
    const uploads = [];
    let position = {};
    for (let pages = 0; pages < MAX_PAGES; pages++) {
      const input = { Bucket: this.#bucket, Prefix: this.#prefix, ...position };
      const page = await this.#send('list the uploads in', '', (options) =>
        this.#client.listMultipartUploads(input, options),
      );
      for (const { Key = '', UploadId: id } of page.Uploads ?? []) {
        const name = Key.slice(this.#prefix.length);
        if (!name.includes('/')) uploads.push({ name, remove: () => this.#abortUpload({ name, id }) });
      }
      if (page.IsTruncated !== true) return uploads;
      position = { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker };
    }
    throw this.#createLongListingError();
  }

  async #readRange(name: string, offset: number, etag?: string) {
    const input = {
      ...this.#address(name),
      Range: `bytes=${offset}-${offset + PART_BYTES - 1}`,
      IfMatch: etag,
    };
    const reply = await this.#send('read', name, (options) => this.#client.getObject(input, options));
    const bytes = (await reply.Body?.transformToByteArray()) ?? new Uint8Array();
    // The header has the form `bytes <first>-<last>/<size>`.
    const reportedSize = reply.ContentRange?.split('/')[1];
    const objectSize = Number(reportedSize ?? bytes.length);
    return { bytes, objectSize, etag: reply.ETag };
  }

  async #startUpload(name: string): Promise<Upload> {
    const { UploadId } = await this.#send('write', name, (options) =>
      this.#client.createMultipartUpload(this.#address(name), options),
    );
    // Without an id, each part would replace the whole object.
    if (UploadId === undefined) throw this.#createUnconfirmedError(name);
    return { name, id: UploadId };
  }

  async #completeUpload({ name, id }: Upload, parts: CompletedPart[], firstChecksum?: string): Promise<void> {
    const input = { ...this.#address(name), UploadId: id, MultipartUpload: { Parts: parts } };
    try {
      await this.#send('write', name, (options) => this.#client.completeMultipartUpload(input, options));
    } catch (error) {
      // If only the reply was lost, the retry fails although the object exists. The first part identifies
      // the object, because it contains the random id of the backup.
      const stored = await this.#readRange(name, 0).catch(() => undefined);
      if (!stored || computeChecksum(stored.bytes) !== firstChecksum) throw error;
    }
  }

  async #abortUpload({ name, id }: Upload): Promise<void> {
    const input = { ...this.#address(name), UploadId: id };
    await this.#cleanUp('abort the upload of', name, (options) =>
      this.#client.abortMultipartUpload(input, options),
    );
  }

  /** Like `#send`, but also works for a short time after a cancellation. */
  async #cleanUp(action: string, name: string, request: SendRequest<unknown>): Promise<void> {
    const signal = this.#signal?.aborted ? AbortSignal.timeout(MAX_CLEANUP_MS) : this.#signal;
    await this.#send(action, name, request, signal);
  }

  async #send<Reply>(
    action: string,
    name: string,
    request: SendRequest<Reply>,
    signal = this.#signal,
  ): Promise<Reply> {
    // The SDK caches the result. A separate step keeps a refused role apart from a refused request.
    await this.#client.config.credentials().catch((thrown: unknown) => {
      throw toCredentialsError(this.locate(''), thrown);
    });
    try {
      return await request(signal ? { abortSignal: signal } : {});
    } catch (thrown) {
      signal?.throwIfAborted();
      throw toS3Error(`cannot ${action} ${this.locate(name)}`, thrown);
    }
  }

  #address(name: string): { Bucket: string; Key: string } {
    return { Bucket: this.#bucket, Key: this.#prefix + name };
  }

  /** Another kind of server may answer every request with status 200. */
  #createUnconfirmedError(name: string): RumeurError {
    const message = `the server did not confirm the upload of ${this.locate(name)}`;
    return new RumeurError('TARGET_FAILED', message, { hint: NOT_S3_HINT });
  }

  #createLongListingError(): RumeurError {
    return new RumeurError('TARGET_FAILED', `the listing of ${this.locate('')} is too long`, {
      hint: 'use a prefix that holds only backups',
    });
  }
}

const computeChecksum = (bytes: Uint8Array): string => createHash('md5').update(bytes).digest('base64');

/** Yields full parts, and then the remainder, which may be empty. Each part overwrites the previous one. */
async function* splitIntoParts(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer<ArrayBuffer>> {
  const part = Buffer.alloc(PART_BYTES);
  let size = 0;
  for await (const chunk of bytes) {
    for (let offset = 0; offset < chunk.length;) {
      const piece = chunk.subarray(offset, offset + PART_BYTES - size);
      part.set(piece, size);
      offset += piece.length;
      size += piece.length;
      if (size < PART_BYTES) continue;
      yield part;
      size = 0;
    }
  }
  yield part.subarray(0, size);
}
