import type { ExecFileSyncOptions } from 'node:child_process'

export function npm(args: readonly string[], options?: ExecFileSyncOptions): string | Buffer | null
