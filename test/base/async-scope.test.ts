import { expect, it } from 'vitest'
import { AsyncScope } from '../../src/base/async/async-scope.ts'
import { deferred } from '../../src/base/async/promises.ts'
import { createNodeAsyncScope } from '../../src/io/platform/node/node-async-scope.ts'

it.each([
  ['Node', () => createNodeAsyncScope<string>(), ['outer', 'inner']],
  ['a browser', () => new AsyncScope<string>(null), ['other', 'outer', 'inner']],
])(
  'a scope in %s: nested, concurrent and ended tasks -> only running ones enclose',
  async (_name, create, nested) => {
    const scope = create()
    const end = deferred<void>()
    const other = scope.run('other', () => end.promise)
    const [during, after] = await scope.run('outer', () =>
      scope.run('inner', async () => {
        await Promise.resolve()
        return [scope.enclosing(), other.then(() => scope.enclosing())] as const
      }),
    )
    end.resolve()
    expect([during, await after]).toEqual([nested, []])
  },
)
