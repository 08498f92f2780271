import type { ComponentChildren, VNode } from 'preact'
import { printableLine } from '../../src/base/display.ts'
import { VltavaError } from '../../src/client/browser.ts'
import type { Polled } from '../app/poll.ts'

/** An empty-state message. The children suggest what to do next. */
export function Empty({
  title,
  children,
}: {
  readonly title: string
  readonly children?: ComponentChildren
}): VNode {
  return (
    <div class="empty">
      <strong>{printableLine(title)}</strong>
      <div>{children}</div>
    </div>
  )
}

/** Shows an error message; renders nothing if `error` is null. */
export function ErrorNotice({
  error,
  children,
}: {
  readonly error: unknown
  readonly children?: ComponentChildren
}): VNode | null {
  if (error === null) return null
  return (
    <div class="notice bad" role="alert">
      {children && <strong>{children}</strong>}
      <span>
        {printableLine(
          error instanceof Error ? error.message : typeof error === 'string' ? error : 'An unknown error.',
        )}
      </span>
    </div>
  )
}

/** Renders the last result of a poll, with the latest error (if any) above it. */
export function Loaded<T>(props: {
  readonly polled: Polled<T>
  readonly children: (value: T) => ComponentChildren
}): VNode {
  const { value, error } = props.polled
  const isUnreachable = error instanceof VltavaError && /CONNECTION|TIMED_OUT|UNREACHABLE/.test(error.code)
  return (
    <>
      <ErrorNotice error={error}>
        {isUnreachable &&
          'The cluster does not answer, so this view is out of date. Check that the brokers run; the page keeps trying.'}
      </ErrorNotice>
      {value !== null && props.children(value)}
      {value === null && error === null && (
        <p class="empty" role="status">
          Loading…
        </p>
      )}
    </>
  )
}
