// What the examples use of Node.js. Not every installation of it comes with its types.
declare module "http";
declare module "readline";
declare const process: { argv: string[]; stdin: unknown };
