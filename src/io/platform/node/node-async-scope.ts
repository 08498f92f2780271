import { AsyncScope } from '../../../base/async/async-scope.ts'

export function createNodeAsyncScope<Value>(): AsyncScope<Value> {
  const { AsyncLocalStorage } = process.getBuiltinModule('node:async_hooks')
  return new AsyncScope(new AsyncLocalStorage<readonly symbol[]>())
}
