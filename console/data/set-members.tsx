import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { ErrorMessage, useAction } from '../base/use-action.tsx';
import { usePoll } from '../base/hooks.ts';
import { CountButton } from './count-button.tsx';
import { Form, VERBATIM } from './form.tsx';
import { fetchNonEmptyPage } from './pagination.ts';
import { buildKeyLink, REFRESH_INTERVAL_MS } from './route-state.ts';
import type { KeyProps } from './key-state.ts';

const PAGE_SIZE = 40;

/** Answers what the first page of a set cannot: its size, and whether it has a member. */
function LargeSetTools({ client, bucket, name }: KeyProps): VNode {
  const [answer, setAnswer] = useState('');
  const { error, run } = useAction();
  const find = async (member: string): Promise<void> => {
    const isMember = await client.call('sismember', [name, member], { bucket });
    setAnswer(`${JSON.stringify(member)} is ${isMember ? 'a' : 'not a'} member.`);
  };
  return (
    <>
      <CountButton noun="member" fetchCount={() => client.call('scard', [name], { bucket })} />
      <Form class="one-line" onSend={({ wanted = '' }) => run(() => find(wanted))}>
        <input
          name="wanted"
          aria-label="Member to find"
          placeholder="member to find"
          required
          {...VERBATIM}
        />
        <button class="btn">Find</button>
      </Form>
      <output>{answer}</output>
      <ErrorMessage error={error} />
    </>
  );
}

export function SetMembers(props: KeyProps): VNode {
  const { client, bucket, name, route, isBusy, isReadOnly, write } = props;
  const start = route.query['member'];
  const list = useRef<HTMLUListElement>(null);
  const { value: page, error } = usePoll(
    () =>
      fetchNonEmptyPage(start, (after) =>
        client.request('smembers', [name], { bucket, after, limit: PAGE_SIZE }),
      ),
    REFRESH_INTERVAL_MS,
    [client, start, isBusy],
  );
  const remove = (member: string, { detail: clickCount }: MouseEvent): void => {
    // Ignore the second click of a double click, which would remove the next member.
    if (clickCount > 1) return;
    list.current?.focus();
    write(() => client.call('srem', [name, member], { bucket }));
  };
  return (
    <>
      <ul ref={list} class="chips" aria-label="Members" tabIndex={-1}>
        {page?.value.map((member) => (
          <li key={member}>
            <code>{member}</code>
            {!isReadOnly && (
              <button aria-label={`Remove ${member}`} onClick={(event) => remove(member, event)}>
                ×
              </button>
            )}
          </li>
        ))}
      </ul>
      {page?.value.length === 0 && <p class="soft">No members.</p>}
      <p class="actions">
        {start && (
          <a class="link" href={buildKeyLink(props, name)}>
            First members
          </a>
        )}
        {page?.after && (
          <a class="link" href={buildKeyLink(props, name, { member: page.after })}>
            Next members
          </a>
        )}
      </p>
      {(start ?? page?.after) !== undefined && <LargeSetTools key={name} {...props} />}
      {!isReadOnly && (
        <Form
          class="one-line"
          onSend={({ member = '' }, form) =>
            write(async () => {
              await client.call('sadd', [name, member], { bucket });
              // Clear the field, unless the user has already typed the next member.
              if (new FormData(form).get('member') === member) form.reset();
            })
          }
        >
          <input name="member" aria-label="New member" placeholder="new member" required {...VERBATIM} />
          <button class="btn">Add</button>
        </Form>
      )}
      <ErrorMessage error={error} />
    </>
  );
}
