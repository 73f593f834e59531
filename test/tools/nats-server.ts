import { connect, type NatsConnection } from '@nats-io/transport-node';
import { RestartableServer } from './restartable-server.ts';

/** A NATS server with JetStream on loopback that requires a password. */
export class NatsServer extends RestartableServer {
  readonly password = 'nats-s3cr3t';
  protected readonly program = 'nats-server';

  get url(): string {
    return `nats://rumeur:${this.password}@127.0.0.1:${this.port}`;
  }

  /** Runs `use` with a new connection. */
  async withConnection<T>(use: (connection: NatsConnection) => Promise<T>): Promise<T> {
    const servers = `127.0.0.1:${this.port}`;
    const connection = await connect({ servers, user: 'rumeur', pass: this.password, reconnect: false });
    try {
      return await use(connection);
    } finally {
      await connection.close();
    }
  }

  protected listArguments(): string[] {
    const address = ['--addr', '127.0.0.1', '--port', String(this.port)];
    return [...address, '--user', 'rumeur', '--pass', this.password, '-js', '--store_dir', this.folder];
  }

  protected probe(): Promise<unknown> {
    return this.withConnection((connection) => connection.request('$JS.API.INFO'));
  }
}
