import type { ExecFileSyncOptions } from 'node:child_process'

export function npm(
  args: readonly string[],
  options: Omit<ExecFileSyncOptions, 'encoding' | 'stdio'> & { encoding: string; stdio: string | string[] },
): string
export function npm(args: readonly string[], options?: ExecFileSyncOptions): void
