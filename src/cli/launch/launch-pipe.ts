// Before a command stops a broker of a local cluster, it must know that the recorded pid still belongs to that broker. On Windows, Node
// cannot read the start time or the command line of another process. So a broker proves its identity by holding a named pipe whose name has
// its pid and its launch id, a random id that the launching command gave it. The kernel keeps the pipe while the broker hangs, and removes
// it when the broker dies. The pipe carries no data.
import { closeSync, openSync } from 'node:fs'
import { createServer } from 'node:net'

interface Launch {
  readonly pid: number
  readonly launchId: string
}

/** The launcher holds a second pipe while its child lives, which covers the time that the broker needs to load its code. */
const HOLDERS = ['launcher', 'broker'] as const
type Holder = (typeof HOLDERS)[number]

function pipePath({ pid, launchId }: Launch, holder: Holder): string {
  return `\\\\.\\pipe\\vltava-${holder}-${pid}-${launchId}`
}

/** Holds the pipe until this process exits, or the returned function is called. */
export function holdLaunchPipe(launch: Launch, holder: Holder): () => void {
  const server = createServer((socket) => socket.destroy())
  server.listen(pipePath(launch, holder)).unref()
  return () => void server.close()
}

/** Whether the broker or its launcher holds a pipe for this launch. Null if this user is not allowed to find out. */
export function hasLaunchPipe(launch: Launch): boolean | null {
  for (const holder of HOLDERS) {
    try {
      closeSync(openSync(pipePath(launch, holder), 'r'))
      return true
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      // EBUSY: the pipe exists, but its holder has not accepted the earlier connections.
      if (code !== 'ENOENT') return code === 'EBUSY' ? true : null
    }
  }
  return false
}
