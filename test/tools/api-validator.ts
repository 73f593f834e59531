import { Ajv } from 'ajv';
import { Ajv2020 } from 'ajv/dist/2020.js';
import { findRoute } from '../../src/server/http/route-matching.ts';

const OPTIONS = { strict: false, validateFormats: false };

/** Validates a peer's responses against its own OpenAPI and AsyncAPI documents. */
export class ApiValidator {
  readonly openApi: object;
  readonly asyncApi: object;
  readonly #http = new Ajv2020(OPTIONS);
  readonly #events = new Ajv(OPTIONS);

  private constructor(openApi: object, asyncApi: object) {
    this.openApi = openApi;
    this.asyncApi = asyncApi;
    this.#http.addSchema(openApi, 'peer');
    this.#events.addSchema(asyncApi, 'peer');
  }

  static async fetch(url: string): Promise<ApiValidator> {
    const read = async (name: string): Promise<object> => {
      const response = await fetch(`${url}/${name}.json`);
      return (await response.json()) as object;
    };
    return new ApiValidator(await read('openapi'), await read('asyncapi'));
  }

  /** Returns the schema errors of a JSON response, or `undefined` if it is valid or the route is unknown. */
  validateResponse(method: string, path: string, status: number, body: unknown): string | undefined {
    const [pathname = ''] = path.split('?', 1);
    const http = findRoute(method, pathname)?.operation.http;
    if (!http) return undefined;
    const response = ['paths', http.path, method.toLowerCase(), 'responses', toResponseKey(status)];
    return validateAt(this.#http, [...response, 'content', 'application/json', 'schema'], body);
  }

  /** Returns the schema errors of a Socket.IO message, such as `get`, `getResponse` or `change`. */
  validateMessage(name: string, payload: unknown): string | undefined {
    return validateAt(this.#events, ['channels', 'peer', 'messages', name, 'payload'], payload);
  }
}

function validateAt(
  schemas: Pick<Ajv, 'getSchema' | 'errorsText'>,
  pointer: readonly string[],
  value: unknown,
): string | undefined {
  // A JSON Pointer escapes a slash as `~1`.
  const steps = pointer.map((step) => encodeURIComponent(step.replaceAll('/', '~1')));
  const validate = schemas.getSchema(`peer#/${steps.join('/')}`);
  if (!validate) return `no schema at ${pointer.join(' ')}`;
  return validate(value) === true ? undefined : schemas.errorsText(validate.errors);
}

/** Returns the key under which the OpenAPI document describes responses with this status. */
function toResponseKey(status: number): string {
  if (status === 202) return '202';
  return status < 400 ? '200' : 'default';
}
