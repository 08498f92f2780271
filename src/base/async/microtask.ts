// Jest's fake timers also replace queueMicrotask. Code that runs inside users' tests imports the real one from here.

/** Unwraps a fake of @sinonjs/fake-timers (Jest, Vitest), which keeps the original in `clock._<name>`. */
export function unwrapFakeTimer<F extends object>(current: F, name: string): F {
  const { clock } = current as { readonly clock?: Readonly<Record<string, unknown>> }
  return (clock?.[`_${name}`] as F | undefined) ?? current
}

const realQueueMicrotask: (callback: () => void) => void = unwrapFakeTimer(queueMicrotask, 'queueMicrotask')

export { realQueueMicrotask as queueMicrotask }
