// Runs npm from a script. On Windows `npm` is a batch file, which only a shell can start, and a shell would split paths with spaces.
import { execFileSync } from 'node:child_process'
import { dirname, join } from 'node:path'

function windowsNpmCli() {
  const caller = process.env['npm_execpath']
  return caller?.endsWith('npm-cli.js')
    ? caller
    : join(dirname(process.execPath), 'node_modules/npm/bin/npm-cli.js')
}

/**
 * Takes the options of `execFileSync`, and returns npm's output if `stdio` captures it.
 * @param {readonly string[]} args
 * @param {Omit<import('node:child_process').ExecFileSyncOptions, 'encoding'>} options
 */
export function npm(args, options = {}) {
  const [program, ...first] = process.platform === 'win32' ? [process.execPath, windowsNpmCli()] : ['npm']
  return execFileSync(program, [...first, ...args], { stdio: 'inherit', ...options, encoding: 'utf8' })
}
