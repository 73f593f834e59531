import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';

interface Props {
  readonly title: string;
  readonly onClose: () => void;
  /** Any submit button among the children closes the dialog. */
  readonly children: ComponentChildren;
}

export function Dialog({ title, onClose, children }: Props): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => dialog.current?.showModal(), []);
  return (
    <dialog ref={dialog} aria-label={title} onClose={onClose}>
      <form method="dialog">
        <h2>{title}</h2>
        {children}
      </form>
    </dialog>
  );
}

/** It is no submit button, because Enter in a field presses the first of those. */
export const CancelButton = ({ label = 'Cancel' }: { readonly label?: string }): VNode => (
  <button type="button" class="btn" onClick={({ currentTarget }) => currentTarget.closest('dialog')?.close()}>
    {label}
  </button>
);
