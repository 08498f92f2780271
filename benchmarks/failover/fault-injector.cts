// Preloaded into a node's process, to break its disk or its port while the rest of it goes on. On SIGWINCH it reads the fault from the
// file that BENCH_FAULT_FILE names. It is CommonJS, because loading an ES module would fix the size of the thread pool too early.
type FileCall = (...args: unknown[]) => void
type Listener = InstanceType<typeof Server>

interface Fault {
  /** Added to each fsync and each write with O_DSYNC. */
  readonly syncMs?: number
  /** No read, write or fsync returns until the fault ends. */
  readonly hangs?: boolean
  /** The node's ports refuse connections, and those that they have accepted are reset. */
  readonly isClosed?: boolean
}

const fs = process.getBuiltinModule('node:fs')
const { Server } = process.getBuiltinModule('node:net')
const listen = Reflect.get(Server.prototype, 'listen')
const faultFile = process.env['BENCH_FAULT_FILE']!
const writeThroughDescriptors = new Set<unknown>()
const acceptedSockets = new Set<{ destroy(): void }>()
const ports = new Map<Listener, { readonly port: number; readonly address: string }>()
const heldCalls: (() => void)[] = []
let fault: Fault = {}

process.on('SIGWINCH', () => {
  const wasClosed = fault.isClosed === true
  fault = JSON.parse(fs.readFileSync(faultFile, 'utf8'))
  if (!fault.hangs) for (const call of heldCalls.splice(0)) call()
  if (fault.isClosed) {
    for (const server of ports.keys()) Server.prototype.close.call(server)
    for (const socket of acceptedSockets) socket.destroy()
  } else if (wasClosed)
    for (const [server, { port, address }] of ports) Reflect.apply(listen, server, [port, address])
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

Server.prototype.listen = new Proxy(listen, {
  apply(_listen, server: Listener, args) {
    server.once('listening', () => {
      const address = server.address()
      if (typeof address === 'object' && address !== null) ports.set(server, address)
    })
    server.prependListener('connection', (socket) => {
      acceptedSockets.add(socket)
      socket.once('close', () => acceptedSockets.delete(socket))
    })
    return Reflect.apply(listen, server, args)
  },
})
