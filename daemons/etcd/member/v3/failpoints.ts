import { failpoint } from '#lib/failpoint.ts'
import type { Disk, File } from '../../env.ts'

/** `withFailpoints` puts a failpoint before each call by which the v3 store changes its files. */
export function withFailpoints(disk: Disk): Disk {
  return {
    makeFolder: (path, done) => disk.makeFolder(path, done),
    list: (path, done) => disk.list(path, done),
    open: (path, options, done) => {
      if (options.create) failpoint('segment.beforeCreate')
      disk.open(path, options, (error, file) =>
        done(error, error === undefined ? fileWithFailpoints(file) : file),
      )
    },
    rename: (from, to, done) => disk.rename(from, to, done),
    remove: (path, done) => {
      failpoint('segment.beforeRemove')
      disk.remove(path, done)
    },
    syncFolder: (path, done) => {
      failpoint('segment.beforeFolderSync')
      disk.syncFolder(path, done)
    },
  }
}

function fileWithFailpoints(file: File): File {
  return {
    size: done => file.size(done),
    read: (offset, length, done) => file.read(offset, length, done),
    ...(file.readNow && { readNow: file.readNow.bind(file) }),
    write: (offset, pieces, done) => {
      failpoint('segment.beforeWrite')
      file.write(offset, pieces, done)
    },
    truncate: (length, done) => file.truncate(length, done),
    sync: done => {
      failpoint('segment.beforeSync')
      file.sync(done)
    },
    close: done => file.close(done),
  }
}
