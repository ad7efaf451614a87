// The parts of Docker's answers that appd reads, in version 1.45 of its API.

import type { ImageConfig } from '#lib/apps/images/image.ts'

export interface ContainerState {
  Status: 'created' | 'running' | 'paused' | 'restarting' | 'removing' | 'exited' | 'dead'
  Pid: number
  ExitCode: number
  OOMKilled: boolean
  /** Why the start failed. It may quote the command, which is a secret. */
  Error: string
  /** Absent without a health check, and before the start. */
  Health?: { Status: 'starting' | 'healthy' | 'unhealthy'; Log: { Output: string }[] | null }
}

export interface ContainerDetails {
  Id: string
  State: ContainerState
  Config: { Labels: Record<string, string> | null }
  HostConfig: { NetworkMode: string }
  NetworkSettings: { Networks: Record<string, { IPAddress: string }> | null }
}

export interface ListedContainer {
  Id: string
  /** Each begins with `/`. */
  Names: string[]
  State: ContainerState['Status']
  /** In seconds since 1970. */
  Created?: number
  Labels?: Record<string, string> | null
}

export interface DockerEvent {
  /** Such as `die`, or `health_status: healthy`. */
  Action: string
  Actor: { ID: string; Attributes: { name?: string; signal?: string; exitCode?: string } }
  /** In seconds since 1970. */
  time: number
}

export interface ListedNetwork {
  Id: string
  Name: string
  Labels: Record<string, string> | null
}

export interface VolumeDetails {
  Mountpoint: string
  Labels?: Record<string, string> | null
  Options?: Record<string, string> | null
}

export interface ImageDetails extends ImageConfig {
  Id: string
  RepoDigests: string[] | null
  /** Unpacked, in bytes. */
  Size?: number
  RootFS?: { Layers?: string[] }
}

export interface ListedImage {
  Id: string
  RepoTags: string[] | null
  RepoDigests?: string[] | null
}

/** A line of the answer to a pull. */
export interface PullEvent {
  /** A tag, or the start of a layer's hash. */
  id?: string
  status?: string
  /** In bytes. */
  progressDetail?: { current?: number; total?: number }
  error?: string
}

/** The settings of Docker that bear on a pull. */
export interface DockerInfo {
  DockerRootDir?: string
  /** With containerd's store, it has the pair `driver-type`. */
  DriverStatus?: [string, string][] | null
}

/** The parts of a request to create a container. */
export interface ContainerRequest {
  Labels?: Record<string, string>
  HostConfig?: {
    NetworkMode?: string
    Mounts?: { Type: string; Source?: string; Target: string }[]
    Tmpfs?: Record<string, string>
  }
  NetworkingConfig?: { EndpointsConfig?: Record<string, unknown> }
}
