// The labels by which appd tells meshd about a container (docs/protocols/mesh-network.md).

/** The names that Compose gives a container's networks, with commas between them. */
export const NETWORKS_LABEL = 'orlop.networks'
/** `true` if all of them are internal. */
export const INTERNAL_LABEL = 'orlop.internal'
/** The label goes to every machine with each report, so it has a bound. */
export const NETWORKS_LABEL_LENGTH_MAX = 1_024
/** On the containers of an app's home: a number that rises when the data gets another home. The fence knows them by it. */
export const GENERATION_LABEL = 'orlop.generation'
