// Runs the code blocks of a document as a reader would.
import { spawn } from 'node:child_process'
import { chmod, mkdir, symlink, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { delimiter, join } from 'node:path'
import { LAUNCHER } from '../../end-to-end/command.ts'
import { REPOSITORY_ROOT } from '../../tidy/real-tree.ts'
import type { CodeBlock } from '../markdown.ts'

export const BROKERS = 3
export const TOUR_TIMEOUT_MS = 180_000
const DEFAULT_BASE_PORT = 7101
const PORT_ATTEMPTS = 50

/** The tour on other ports, in the way it describes itself; each block says when it begins. A module runs twice. */
export function scriptOf(blocks: readonly CodeBlock[], basePort: number): string {
  const steps = blocks.map(({ language, text }, i) => {
    const commands = text
      .replaceAll('vltava cluster up', `vltava cluster up --base-port ${basePort}`)
      .replaceAll(/(?<=(?:wss?:\/\/|')127\.0\.0\.1:)\d+/g, (port) =>
        String(Number(port) - DEFAULT_BASE_PORT + basePort),
      )
    const twice = `cat > orders.mjs <<'END'\n${commands}\nEND\nnode orders.mjs\nnode orders.mjs`
    return `echo '== ${i}'\n${language === 'ts' ? twice : commands}`
  })
  return ['set -e -u -o pipefail', ...steps].join('\n')
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
}

/** The first of several free ports in a row. */
export async function freeBasePort(): Promise<number> {
  for (let attempt = 0; attempt < PORT_ATTEMPTS; attempt++) {
    const base = 20_000 + ((process.pid * 7 + attempt * 101) % 10_000)
    const free = await Promise.all(Array.from({ length: BROKERS }, (_, i) => isFree(base + i)))
    if (free.every((isUsable) => isUsable)) return base
  }
  throw new Error(`no ${BROKERS} free ports in a row after ${PORT_ATTEMPTS} attempts`)
}

interface Outcome {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Runs a script in the directory, as in a project that has the package installed, with `vltava` on the path. */
export async function runScript(script: string, directory: string): Promise<Outcome> {
  await mkdir(join(directory, 'node_modules'))
  await symlink(REPOSITORY_ROOT, join(directory, 'node_modules/vltava'), 'dir')
  const bin = join(directory, 'bin')
  await mkdir(bin)
  const command = join(bin, 'vltava')
  await writeFile(
    command,
    `#!/bin/sh\nexec ${JSON.stringify(process.execPath)} ${JSON.stringify(LAUNCHER)} "$@"\n`,
  )
  await chmod(command, 0o755)
  const env = { PATH: [bin, join(process.execPath, '..'), process.env['PATH'] ?? ''].join(delimiter) }
  const child = spawn('bash', ['-c', script], { cwd: directory, env })
  const text = { stdout: '', stderr: '' }
  child.stdout.on('data', (chunk: Buffer) => {
    text.stdout += chunk.toString()
  })
  child.stderr.on('data', (chunk: Buffer) => {
    text.stderr += chunk.toString()
  })
  return new Promise((resolve, reject) => {
    child.on('error', reject)
    child.on('close', (code) => resolve({ code, ...text }))
  })
}
