// Helpers for errors of any class: they format an error with its causes, and let `instanceof` work between copies of the package.

const CAUSES_MAX = 8

/**
 * The error message, followed by any causes that it does not already quote. The outer message is often vague: `fetch failed` hides
 * ECONNREFUSED or a certificate error.
 */
export function messageWithCauses(thrown: unknown): string {
  let text = isErrorLike(thrown) ? thrown.message : safeString(thrown)
  for (const cause of causesOf(thrown)) {
    const message = isErrorLike(cause) ? cause.message : safeString(cause)
    if (!text.includes(message)) text += ` (caused by ${describeCause(cause)})`
  }
  return text
}

export function stackWithCauses(error: Error): string {
  const causes = causesOf(error).map((cause) => {
    const frames = isErrorLike(cause) ? stackFrames(cause) : []
    return [`\nCaused by: ${describeCause(cause)}`, ...frames].join('\n    ')
  })
  return (error.stack ?? error.message) + causes.join('')
}

/** The stack frames, without V8's leading error message, whose lines could look like frames. */
export function stackFrames({ stack, message }: Error): string[] {
  if (typeof stack !== 'string' || typeof message !== 'string') return []
  const messageAt = stack.indexOf(`: ${message}`)
  const hasHeader = messageAt >= 0 && messageAt < stack.indexOf('\n')
  return (hasHeader ? stack.slice(messageAt + 2 + message.length) : stack)
    .split('\n')
    .filter((line) => /^\s+at |@.*:\d+$/.test(line))
    .map((line) => line.trim())
}

/** Also includes the members of an AggregateError, which Node throws when connecting to a host with several addresses. */
export function causesOf(thrown: unknown): readonly unknown[] {
  const found = new Set<unknown>([thrown])
  for (const one of found) {
    if (!isErrorLike(one)) continue
    const { cause, errors } = one as Partial<AggregateError>
    for (const next of [cause, ...(Array.isArray(errors) ? errors : [])])
      if (next !== undefined && next !== null && found.size <= CAUSES_MAX) found.add(next)
  }
  return [...found].slice(1)
}

export function describeCause(cause: unknown): string {
  if (!isErrorLike(cause)) return safeString(cause)
  const { name = 'Error', message, code } = cause as Partial<Error> & { readonly code?: unknown }
  return `${name}: ${message}${typeof code === 'string' && !message!.includes(code) ? ` [${code}]` : ''}`
}

/** Duck-typed, because `instanceof Error` is false for an error from another realm. */
function isErrorLike(value: unknown): value is Error {
  return typeof value === 'object' && value !== null && typeof (value as Error).message === 'string'
}

/** Converts a thrown value to a string, without an object's properties, which can contain credentials. */
function safeString(value: unknown): string {
  return typeof value === 'object' && value !== null ? Object.prototype.toString.call(value) : String(value)
}

/**
 * Makes `instanceof` recognize the errors of another copy of the package, such as Next.js loads for each route. Subclasses keep the
 * ordinary check.
 * @param key names a registered symbol. Releases share it, so it never changes.
 */
export function brandErrorClass(errorClass: { readonly prototype: Error }, key: string): void {
  const brand = Symbol.for(key)
  Object.defineProperty(errorClass.prototype, brand, { value: true })
  Object.defineProperty(errorClass, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      return this === errorClass ? brand in Object(value) : Object[Symbol.hasInstance].call(this, value)
    },
  })
}
