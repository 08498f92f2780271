// Mistakes on the command lines of `npm run sim` and `npm run mutants`.

export class UsageError extends Error {}

/** Runs a reader whose errors are all mistakes on the command line. */
export function orUsageError<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw new UsageError((error as Error).message)
  }
}

/** Prints the mistake and the usage, and sets exit code 2. @throws any other error */
export function reportUsageError(error: unknown, usage: string): void {
  if (!(error instanceof UsageError)) throw error
  console.error(`${error.message}\n\n${usage}`)
  process.exitCode = 2
}
