import { Ajv } from 'ajv';
import { Ajv2020 } from 'ajv/dist/2020.js';
import { findRoute } from '../../src/server/http/routes.js';

const OPTIONS = { strict: false, validateFormats: false };

/** What a peer answers, held against the documents in which it describes itself. */
export class Description {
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

  static async of(url: string): Promise<Description> {
    const read = async (name: string): Promise<object> =>
      (await (await fetch(`${url}/${name}.json`)).json()) as object;
    return new Description(await read('openapi'), await read('asyncapi'));
  }

  /** What is wrong with a JSON answer over HTTP; `undefined` when nothing is, and where no operation was asked for. */
  answerProblem(method: string, path: string, status: number, body: unknown): string | undefined {
    const http = findRoute(method, path.split('?', 1)[0] ?? '')?.operation.http;
    if (!http) return undefined;
    const answer = [
      'responses',
      status === 202 ? '202' : status < 400 ? '200' : 'default',
      'content',
      'application/json',
      'schema',
    ];
    return problem(this.#http, ['paths', http.path, method.toLowerCase(), ...answer], body);
  }

  /** The same for the payload of a message of the events: `get`, `getAnswer`, `change`. */
  messageProblem(name: string, payload: unknown): string | undefined {
    return problem(this.#events, ['channels', 'peer', 'messages', name, 'payload'], payload);
  }
}

function problem(
  schemas: Pick<Ajv, 'getSchema' | 'errorsText'>,
  place: readonly string[],
  value: unknown,
): string | undefined {
  const steps = place.map((step) => encodeURIComponent(step.replaceAll('/', '~1')));
  const validate = schemas.getSchema(`peer#/${steps.join('/')}`);
  if (!validate) return `nothing describes ${place.join(' ')}`;
  return validate(value) === true ? undefined : schemas.errorsText(validate.errors);
}
