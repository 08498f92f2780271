// Preloaded into a node's process, to break its disk or its port while the rest of it goes on. On SIGWINCH it reads the fault from the
// file that BENCH_FAULT_FILE names. It is CommonJS, because loading an ES module would fix the size of the thread pool too early.
type FileCall = (...args: unknown[]) => void

interface Fault {
  /** Added to each fsync and each write with O_DSYNC. */
  readonly syncMs?: number
  /** No read, write or fsync returns until the fault ends. */
  readonly hangs?: boolean
  /** Connections to the node's ports are reset. */
  readonly isClosed?: boolean
}

const fs = process.getBuiltinModule('node:fs')
const { Server } = process.getBuiltinModule('node:net')
const faultFile = process.env['BENCH_FAULT_FILE']!
const writeThroughDescriptors = new Set<unknown>()
const acceptedSockets = new Set<{ destroy(): void }>()
const heldCalls: (() => void)[] = []
let fault: Fault = {}

process.on('SIGWINCH', () => {
  fault = JSON.parse(fs.readFileSync(faultFile, 'utf8'))
  if (!fault.hangs) for (const call of heldCalls.splice(0)) call()
  if (fault.isClosed) for (const socket of acceptedSockets) socket.destroy()
})

function intercept(name: string, around: (call: FileCall, args: unknown[]) => void): void {
  const calls = fs as unknown as Record<string, FileCall>
  calls[name] = new Proxy(calls[name]!, { apply: (call, _this, args: unknown[]) => around(call, args) })
}

intercept('open', (call, args) => {
  const done = args.at(-1) as FileCall
  call(...args.slice(0, -1), (error: unknown, descriptor: unknown) => {
    if ((Number(args[1]) & fs.constants.O_DSYNC) === 0) writeThroughDescriptors.delete(descriptor)
    else writeThroughDescriptors.add(descriptor)
    done(error, descriptor)
  })
})

for (const name of ['read', 'write', 'writev', 'fsync', 'fdatasync']) {
  intercept(name, (call, args) => {
    const isSync = name.endsWith('sync') || writeThroughDescriptors.has(args[0])
    if (fault.hangs) heldCalls.push(() => call(...args))
    else if (isSync && fault.syncMs !== undefined) setTimeout(call, fault.syncMs, ...args)
    else call(...args)
  })
}
process.getBuiltinModule('node:module').syncBuiltinESMExports()

Server.prototype.listen = new Proxy(Reflect.get(Server.prototype, 'listen'), {
  apply(listen, server: InstanceType<typeof Server>, args) {
    server.prependListener('connection', (socket) => {
      if (fault.isClosed) setImmediate(() => socket.destroy())
      acceptedSockets.add(socket)
      socket.once('close', () => acceptedSockets.delete(socket))
    })
    return Reflect.apply(listen, server, args)
  },
})
