// Lets a socket read into buffers that its user chooses, while the bytes still reach the parser that listens to the socket.

interface DirectReadBuffers {
  readonly nextReadBuffer: Uint8Array
  /** Called after a read into `nextReadBuffer`. Returns the bytes for the parser, or null if there are none yet. */
  takeBytesToForward(readBytes: number): Uint8Array | null
}

/** The `onread` option of Node's sockets. */
interface OnRead {
  buffer(): Uint8Array
  callback(readBytes: number): boolean
}

export function connectWithDirectReads<Socket extends { push(bytes: Uint8Array): boolean; destroy(): void }>(
  buffers: DirectReadBuffers,
  connect: (options: { readonly onread: OnRead }) => Socket,
): Socket {
  const callback = (readBytes: number): boolean => {
    try {
      const bytes = buffers.takeBytesToForward(readBytes)
      return bytes === null || socket.push(bytes)
    } catch (error) {
      // After an exception Node would read into the same buffer again, which may have a new owner by now.
      socket.destroy()
      throw error
    }
  }
  const socket = connect({ onread: { buffer: () => buffers.nextReadBuffer, callback } })
  return socket
}
