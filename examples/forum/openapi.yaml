openapi: 3.0.3
info: { title: Forum, version: "1" }
servers: [{ url: "https://forum.invalid" }]
security: [{ bearer: [] }]
paths:
  /signup:
    post: { requestBody: { $ref: "#/components/requestBodies/Login" }, responses: { "201": { description: signed up } } }
  /login:
    post: { requestBody: { $ref: "#/components/requestBodies/Login" }, responses: { "200": { description: a token } } }
  /posts:
    get: { responses: { "200": { description: the ten newest } } }
    post: { requestBody: { $ref: "#/components/requestBodies/Post" }, responses: { "201": { description: created } } }
    delete: { responses: { "204": { description: all posts are deleted } } }
  /posts/{id}:
    parameters: [{ $ref: "#/components/parameters/Id" }]
    get: { responses: { "200": { description: the post } } }
    patch: { requestBody: { $ref: "#/components/requestBodies/Post" }, responses: { "200": { description: changed } } }
    delete: { responses: { "204": { description: deleted } } }
  /posts/{id}/like:
    parameters: [{ $ref: "#/components/parameters/Id" }]
    put: { responses: { "204": { description: liked } } }
    delete: { responses: { "204": { description: no longer liked } } }
  /posts/{id}/notify:
    parameters: [{ $ref: "#/components/parameters/Id" }]
    post: { responses: { "204": { description: all readers get a mail } } }
  /posts/{id}/comments:
    parameters: [{ $ref: "#/components/parameters/Id" }]
    get: { responses: { "200": { description: its comments } } }
    post:
      requestBody:
        content:
          application/json:
            schema: { type: object, required: [text], properties: { text: { type: string } } }
      responses: { "201": { description: created } }
  /comments/{id}:
    parameters: [{ $ref: "#/components/parameters/Id" }]
    get: { responses: { "200": { description: the comment } } }
    delete: { responses: { "204": { description: deleted } } }
components:
  securitySchemes:
    bearer: { type: http, scheme: bearer }
  parameters:
    Id: { name: id, in: path, required: true, schema: { type: integer } }
  requestBodies:
    Login:
      content:
        application/json:
          schema: { type: object, properties: { username: { type: string }, password: { type: string } } }
    Post:
      content:
        application/json:
          schema: { type: object, properties: { title: { type: string }, hidden: { type: boolean } } }
