// The mesh's files that other programs look at.

/** A machine that has this file is in a mesh. */
export const MESH_SETTINGS = '/etc/orlop/mesh.json'
/** Docker's options. The file is absent if Docker has last started without a block of addresses. */
export const DOCKER_ENV = '/run/mesh/docker.env'
