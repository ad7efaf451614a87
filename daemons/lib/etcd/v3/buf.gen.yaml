# README.md of this folder has the command. The target is JavaScript because generated TypeScript has enums.
version: v2
inputs:
  - directory: proto
plugins:
  - local: protoc-gen-es
    out: generated
    opt: target=js+dts,import_extension=js
