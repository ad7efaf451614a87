// These stand apart from request.ts, so that a program that only reads settings does not load the XML parser.

/** The application id of Orlop's machines, unless their settings give another. */
export const ORLOP_APP = '{0f6b6c1e-5a3d-4a55-9c0a-2f6f1f0f7a11}'
export const FLATCAR_APP = '{e96281a6-d1af-4bde-9a0a-97b76e56dc57}'
