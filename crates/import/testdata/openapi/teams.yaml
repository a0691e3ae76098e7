swagger: "2.0"
basePath: /api
security: [{ key: [] }]
securityDefinitions: { key: { type: apiKey, in: header, name: X-Api-Key } }
paths:
  /teams:
    post:
      parameters: [{ name: code, in: formData, required: true, type: string, pattern: "^[A-Z0-9]+$" }]
      responses: { 204: { description: Created } }
  /team/{code}:
    get:
      responses: { 200: { schema: { properties: { data: { properties: { code: { type: string } } } } } } }
