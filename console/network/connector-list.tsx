import type { VNode } from 'preact';
import type { ConnectorStatus } from '../../src/contract/schemas/connectors.ts';
import { CONNECTOR_COLUMNS } from '../../src/reporting/health/connector-checks.ts';

export function ConnectorList({ connectors }: { readonly connectors: readonly ConnectorStatus[] }): VNode {
  const columns = Object.entries(CONNECTOR_COLUMNS);
  return (
    // The table scrolls on a phone, so it must be reachable by keyboard.
    <section class="leaders connectors" aria-label="Connectors" tabIndex={0}>
      <h2>Connectors</h2>
      <table>
        <thead>
          <tr>
            {columns.map(([title]) => (
              <th key={title}>{title}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {connectors.map((status) => (
            <tr key={status.name}>
              {columns.map(([title, format]) => (
                <td key={title}>{format(status)}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {connectors.map(
        ({ name, lastError }) =>
          lastError && (
            <p key={name} class="warning">
              {name}: {lastError.message}
            </p>
          ),
      )}
    </section>
  );
}
