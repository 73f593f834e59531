import type { ComponentChildren, VNode } from 'preact';
import { MAX_TTL_MS, SECOND_MS } from '../../src/model/base/time-units.ts';

interface Props {
  readonly id?: string;
  readonly class: string;
  /** Receives the named fields, including the submit button that was pressed. */
  readonly onSend: (fields: Partial<Record<string, string>>, form: HTMLFormElement) => void;
  readonly children: ComponentChildren;
}

/** Input attributes that disable text correction for keys and values. */
export const VERBATIM = { spellcheck: false, autocapitalize: 'off', autocomplete: 'off' } as const;

/** Input attributes for a TTL in seconds. The browser checks the limit, because the peer states it in milliseconds. */
export const TTL_SECONDS = { type: 'number', max: MAX_TTL_MS / SECOND_MS } as const;

export const Form = ({ onSend, ...rest }: Props): VNode => (
  <form
    {...rest}
    onSubmit={(event) => {
      event.preventDefault();
      const { currentTarget: form, submitter } = event;
      const fields = Object.fromEntries(new FormData(form, submitter)) as Record<string, string>;
      onSend(fields, form);
    }}
  />
);
