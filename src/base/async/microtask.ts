// Jest's fake timers also replace queueMicrotask, and then run its callbacks only when the test advances the time. Code that
// runs inside of users' tests imports this one instead of using the global.

/**
 * The function that a fake of @sinonjs/fake-timers (Jest, Vitest, Sinon) has replaced, or else the given one. Such a fake has the
 * property `clock`, which keeps each original under its name with an underscore.
 */
export function withoutFake<F extends object>(current: F, name: string): F {
  const { clock } = current as { readonly clock?: Readonly<Record<string, unknown>> }
  return (clock?.[`_${name}`] as F | undefined) ?? current
}

const realQueueMicrotask: (callback: () => void) => void = withoutFake(queueMicrotask, 'queueMicrotask')

export { realQueueMicrotask as queueMicrotask }
