import { type ErrorCode, RumeurError } from '../../model/base/errors.ts';

/** Limits text that the server chose. */
const MAX_CODE_LENGTH = 64;
export const NOT_S3_HINT = 'check that AWS_ENDPOINT_URL names the S3 interface of the service';

interface Diagnosis {
  /** Matches the error code of S3, of the token service, of the SDK or of Node.js. */
  readonly pattern: RegExp;
  /** Default: `TARGET_FAILED`. */
  readonly code?: ErrorCode;
  readonly hint: string;
}

/** The first match applies. */
const DIAGNOSES: readonly Diagnosis[] = [
  {
    pattern: /TimeTooSkewed/,
    code: 'CLOCK_DRIFT',
    hint: 'correct the clock of this machine or of the S3 server',
  },
  { pattern: /Expired/, code: 'UNAUTHENTICATED', hint: 'renew the temporary credentials' },
  {
    pattern: /AccessKey|Signature|Token/,
    code: 'UNAUTHENTICATED',
    hint: 'check the access key, its secret and its session token, in the AWS_* variables or in the profile',
  },
  {
    pattern: /AccessDenied/,
    code: 'FORBIDDEN',
    hint: 'allow these credentials to list, read, write and delete under the prefix',
  },
  {
    pattern: /NoSuchBucket|InvalidBucketName/,
    code: 'BUCKET_UNKNOWN',
    hint: 'create the S3 bucket, or correct its name',
  },
  { pattern: /ERR_INVALID_CHAR/, hint: 'remove the line breaks and control characters from the credentials' },
  { pattern: /NoSuchKey/, code: 'NOT_FOUND', hint: '"backup list" shows the backups under a prefix' },
  { pattern: /InvalidRange/, code: 'BACKUP_INVALID', hint: 'the object is empty; choose another backup' },
  { pattern: /PreconditionFailed/, hint: 'the object was replaced while it was read; try again' },
  { pattern: /NoSuchUpload/, hint: 'another process or a lifecycle rule aborted the upload; try again' },
  { pattern: /InvalidObjectState/, hint: 'the object is archived; restore it in the S3 service first' },
  {
    pattern: /Redirect|Region|AuthorizationHeaderMalformed/,
    hint: 'set AWS_REGION to the region of the bucket',
  },
  { pattern: /Quota|StorageFull|InsufficientStorage/, hint: 'free space in the bucket, or raise its quota' },
  { pattern: /KMS/, hint: 'check the encryption key of the bucket, and allow these credentials to use it' },
  { pattern: /Digest|SHA256Mismatch/, hint: 'the data changed in transit; check any proxy, and try again' },
  { pattern: /EntityTooLarge|HTTP 413/, hint: 'allow requests of 5 MiB at the S3 server and at its proxy' },
  {
    pattern: /SlowDown|InternalError|ServiceUnavailable|HTTP (429|5)/,
    hint: 'the S3 server is overloaded or failing; try again later',
  },
  {
    pattern: /CERT|UNABLE_TO_VERIFY/,
    hint: 'check the name and the dates of the certificate of the S3 server; for a private CA, set NODE_EXTRA_CA_CERTS',
  },
  { pattern: /^HTTP |^HPE_|EPROTO|ResponseTooLarge|InvalidListing/, hint: NOT_S3_HINT },
  { pattern: /^E[A-Z_]+$|Timeout/, hint: 'check AWS_ENDPOINT_URL, the network and the S3 server' },
];

interface SdkError extends Error {
  readonly code?: unknown;
  readonly $metadata?: { readonly httpStatusCode?: number };
}

/** Returns only a code. The messages of the server and of the SDK can repeat the credentials. */
function readCode(thrown: unknown): string {
  const { name, code, $metadata } = thrown as SdkError;
  if (typeof code === 'string') return code.slice(0, MAX_CODE_LENGTH);
  if (name === 'TimeoutError') return 'ETIMEDOUT';
  const status = $metadata?.httpStatusCode;
  const isUnnamed = /^(Error|Unknown|UnknownError|NotFound|\d+)$/.test(name);
  if (isUnnamed && status !== undefined) return `HTTP ${status}`;
  return name.slice(0, MAX_CODE_LENGTH);
}

/** Whether the server has answered with a status of 4xx, which a retry would not change. */
export const isRefusal = (thrown: unknown): boolean =>
  String((thrown as SdkError).$metadata?.httpStatusCode).startsWith('4');

/** Converts the error of a request. The message starts with `what`, and contains no credential. */
export function toS3Error(what: string, thrown: unknown): RumeurError {
  const s3Code = readCode(thrown);
  const diagnosis = DIAGNOSES.find(({ pattern }) => pattern.test(s3Code));
  return new RumeurError(diagnosis?.code ?? 'TARGET_FAILED', `${what}: ${s3Code}`, {
    hint:
      diagnosis?.hint ??
      "look up this code in the documentation of the S3 service, and check the bucket's settings",
  });
}

/** Converts an error of the credential chain. */
export const toCredentialsError = (location: string, thrown: unknown): RumeurError =>
  new RumeurError('UNAUTHENTICATED', `cannot get credentials for ${location}: ${readCode(thrown)}`, {
    hint: 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or check the profile, or the role of the service account or the machine',
  });
