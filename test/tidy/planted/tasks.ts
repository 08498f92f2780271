import type { Planted } from './planted.ts'

const ROOT = "a root scope is invisible to health: take a child of the role's scope"
const FAIL = 'this file may not end the process: throw from a fatal task'

const ROWS: readonly (readonly [path: string, code: string, message: string | null])[] = [
  ['src/controller/job.ts', 'new TaskScope(environment)', ROOT],
  ['src/controller/raft-driver.ts', 'new TaskScope(environment)', ROOT],
  ['src/server/node-server.ts', 'new TaskScope(environment)', null],
  ['src/controller/job.ts', "process.fail('why', error)", FAIL],
  ['src/broker/job.ts', 'work().catch(options.environment.process.fail)', FAIL],
  ['src/controller/raft-driver.ts', "process.fail('why', error)", null],
  ['src/broker/job.ts', 'request.fail(error)', null],
]

export const PLANTED_TASKS: readonly Planted[] = ROWS.map(([path, code, message]) => ({
  rule: 'task-scopes',
  name: `${code} in ${path} -> ${message === null ? 'allowed' : 'refused'}`,
  files: { [path]: code },
  findings: message === null ? [] : [`${path}:1 task-scopes: ${message}`],
}))
