openapi: 3.1.0
servers: [{ url: "https://api.example.com/{version}", variables: { version: { default: v2 } } }]
x-book: &book { content: { application/json: { schema: { $ref: "#/components/schemas/Book" } } } }
x-books: &books
  content: { application/json: { schema: { type: array, items: { $ref: "#/components/schemas/Book" } } } }
x-create: &create { requestBody: *book, responses: { 201: *book } }
x-read: &read { get: { responses: { 200: *book } } }
paths:
  /books: { post: *create, get: { responses: { 200: *books } } }
  /books/{bookId}: *read
  /gifts: { post: *create, get: { responses: { 200: *books } } }
  /loans: { post: *create, get: { parameters: [{ name: pageSize, in: query }], responses: { 200: *books } } }
  /orders: { post: { <<: *create, responses: { 202: { headers: { Location: {} } } } } }
  /orders/{id}: *read
  /shelves/{shelf}/books: { post: { <<: *create, security: [{ token: [] }] } }
  /shelves/{shelf}/books/{id}: *read
components:
  securitySchemes: { token: { type: http, scheme: bearer } }
  schemas:
    Book:
      allOf: [{ $ref: "#/components/schemas/Book" }, { properties: { id: { type: integer, readOnly: true } } }]
      required: [id, title, pages, cover]
      properties:
        title: { type: [string, "null"], minLength: 8 }
        pages: { anyOf: [{ type: "null" }, { type: integer, exclusiveMinimum: 4, multipleOf: 4 }] }
        cover: { enum: ["{env.HOME}"] }
        sequel: { $ref: "#/components/schemas/Book" }
